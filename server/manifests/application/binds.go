package application

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"skiff/internal/files/datadir"
	"skiff/internal/files/paths"
	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

const (
	// folderClaim is the name of the claim that stands for the application's folder.
	folderClaim = "compose-folder"
	// nominalSize is that of such claims. It limits nothing.
	nominalSize = "10Gi"
)

// mountFolders replaces bind mounts by claims that stand for folders, so that they are backed up: the application's own
// folder, and the directories elsewhere that it writes to. Other files of the node stay hostPath volumes.
func (v *conversion) mountFolders(objects []*unstructured.Unstructured, binds []compose.Bind) ([]*unstructured.Unstructured, error) {
	var folders []string
	for _, b := range binds {
		name := v.nameOf(b.Path)
		if err := v.checkBind(b, name); err != nil {
			return nil, err
		}
		if !b.ReadOnly {
			v.Writable = append(v.Writable, name, v.Source.Dir.Name(paths.Resolve(v.join(name))))
		}
		if !filepath.IsAbs(name) {
			folders = append(folders, ".")
		} else if !b.ReadOnly && v.holdsData(name) {
			folders = append(folders, name)
		}
	}
	v.Writable = slices.Compact(slices.Sorted(slices.Values(v.Writable)))
	slices.Sort(folders) // outer ones first
	for _, folder := range folders {
		if !Covers(v.Folders, folder) {
			v.Folders = append(v.Folders, folder)
		}
	}
	for _, o := range objects {
		if err := changePods(o, v.useClaims); err != nil {
			return nil, err
		}
	}
	return v.addClaims(objects)
}

// checkBind refuses a mount through which a container could write manifests, or read those of others.
func (v *conversion) checkBind(b compose.Bind, name string) error {
	target, dataDir := paths.Resolve(v.join(name)), paths.Resolve(v.DataDir)
	if !filepath.IsAbs(name) {
		if target != v.join(name) {
			return Refuse("service %s mounts ./%s, which leads through a symbolic link, and a container may have made that: write the path of its target, %s", b.Service, name, target)
		}
		return nil
	}
	overlaps := func(dir string) bool { return paths.Within(target, dir) || paths.Within(dir, target) }
	switch {
	case target == dataDir || paths.Within(target, paths.Resolve(filepath.Join(v.DataDir, datadir.ManifestsDir))):
		return Refuse("service %s mounts %s, and whoever has Skiff's folders controls the cluster: keep the data in the application's own folder, or outside of %s", b.Service, b.Path, v.DataDir)
	case !b.ReadOnly && slices.ContainsFunc(append([]string{dataDir, v.Path}, v.Scanned...), overlaps):
		return Refuse("service %s could change Skiff's files or manifests through %s, and so control the cluster: add :ro, or mount another directory", b.Service, b.Path)
	}
	return nil
}

// holdsData reports whether a writable path outside of the folder is a directory of the application, or will be one.
func (v *conversion) holdsData(path string) bool {
	system := []string{"/boot", "/dev", "/lib", "/proc", "/run", "/sys", "/usr/lib", "/usr/share", "/var/log", "/var/run", "/var/lib/kubelet"}
	if Covers(system, path) || slices.Contains([]string{"/", "/etc", "/tmp", "/usr", "/var"}, path) {
		return false
	}
	if v.Node != v.Server { // only that node knows
		known := v.Stored != nil && Covers(v.Stored.Folders, path)
		if !known {
			v.Warnings = append(v.Warnings, fmt.Sprintf("%s is not backed up; if it is a directory, change the file on %s, which has the data", path, v.Node))
		}
		return known
	}
	info, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir()
}

// changePods changes the template of an object's pods, if it has one and change returns true.
func changePods(o *unstructured.Unstructured, change func(*corev1.PodTemplateSpec) bool) error {
	at := []string{"spec", "template"}
	if o.GetKind() == "CronJob" {
		at = []string{"spec", "jobTemplate", "spec", "template"}
	}
	fields, found, _ := unstructured.NestedMap(o.Object, at...)
	var template corev1.PodTemplateSpec
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &template); !found || err != nil || !change(&template) {
		return err
	}
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&template)
	return cmp.Or(err, unstructured.SetNestedMap(o.Object, fields, at...))
}

// useClaims turns the hostPath volumes in v.Folders into subPaths of their claims.
func (v *conversion) useClaims(t *corev1.PodTemplateSpec) bool {
	var volumes []corev1.Volume
	var claims []string
	for _, volume := range t.Spec.Volumes {
		i, name := -1, ""
		if volume.HostPath != nil {
			name = v.nameOf(volume.HostPath.Path)
			i = slices.IndexFunc(v.Folders, func(folder string) bool { return paths.Within(name, folder) })
		}
		if i < 0 {
			volumes = append(volumes, volume)
			continue
		}
		claim := claimFor(v.Folders[i])
		if !slices.Contains(claims, claim) {
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
			claims, volumes = append(claims, claim), append(volumes, corev1.Volume{Name: claim, VolumeSource: source})
		}
		sub, _ := filepath.Rel(v.Folders[i], name) // it contains it
		remount(&t.Spec, volume.Name, claim, sub)
	}
	if slices.Contains(claims, folderClaim) { // another folder needs new pods
		metav1.SetMetaDataAnnotation(&t.ObjectMeta, volumeapi.AnnotationFolder, v.App.Dir)
	}
	t.Spec.Volumes = volumes
	return len(claims) > 0
}

func remount(spec *corev1.PodSpec, from, to, sub string) {
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		for i := range c.VolumeMounts {
			if m := &c.VolumeMounts[i]; m.Name == from {
				if m.Name, m.SubPath = to, filepath.Join(sub, m.SubPath); m.SubPath == "." {
					m.SubPath = ""
				}
			}
		}
	}
}

func (v *conversion) addClaims(objects []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
	var added []*unstructured.Unstructured
	for _, folder := range v.Folders {
		name := claimFor(folder)
		if slices.ContainsFunc(objects, func(o *unstructured.Unstructured) bool {
			return o.GetKind() == "PersistentVolumeClaim" && o.GetName() == name
		}) {
			return nil, Refuse("the volume %s has a name that Skiff needs for bind mounts: rename it", name)
		}
		if folder == "." {
			folder = v.Source.Name
		}
		for _, typed := range v.standFor(folder, name) {
			fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(typed)
			if err != nil {
				return nil, err
			}
			delete(fields, "status")
			added = append(added, &unstructured.Unstructured{Object: fields})
		}
	}
	return append(added, objects...), nil
}

// standFor returns the volume and the claim for a folder.
func (v *conversion) standFor(folder, name string) []any {
	claim := &corev1.PersistentVolumeClaim{
		APIVersion: "v1", Kind: "PersistentVolumeClaim",
		Namespace: v.Namespace, Name: name, Labels: map[string]string{compose.ProjectLabel: v.Namespace},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: new(""), VolumeName: volumeName(v.Namespace, name),
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(nominalSize)}},
		},
	}
	path := filepath.Join(v.DataDir, datadir.VolumesDir, volumedata.DirectoryName(v.Namespace, name, claim.Spec.VolumeName))
	pv := volumeapi.NewVolume(claim.Spec.VolumeName, claim, &corev1.Node{Name: v.Node}, path)
	volumeapi.MakeHostPath(pv)
	pv.TypeMeta, pv.Annotations[volumeapi.AnnotationFolder] = metav1.TypeMeta{APIVersion: "v1", Kind: "PersistentVolume"}, folder
	if name == folderClaim {
		inside := slices.DeleteFunc(append([]string{}, v.Writable...), filepath.IsAbs)
		text, _ := json.Marshal(inside) // strings cannot fail
		pv.Annotations[compose.WritableAnnotation] = string(text)
	}
	return []any{pv, claim}
}

// claimFor returns the name of the claim for a folder, such as bind-photos-1a2b3c for /srv/photos.
func claimFor(folder string) string {
	if folder == "." {
		return folderClaim
	}
	word := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(filepath.Base(folder)), "-")
	return fmt.Sprintf("bind-%.30s-%.3x", word, sha256.Sum256([]byte(folder)))
}

// volumeName is the same whenever the application comes back, so that its backups go on.
func volumeName(namespace, claim string) string {
	h := sha256.Sum256([]byte(namespace + "/" + claim))
	return fmt.Sprintf("pvc-%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}
