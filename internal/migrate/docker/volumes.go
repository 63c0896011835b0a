package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/utils/ptr"

	"skiff/internal/files/diskusage"
	"skiff/internal/files/paths"
	"skiff/internal/migrate/intake"
	"skiff/internal/printable"
	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/containeroptions"
)

// fill is a claim with the volumes that it gets.
type fill struct {
	claim *corev1.PersistentVolumeClaim
	// sources are the volumes' directories, by their subPath.
	sources map[string]string
	bytes   int64
}

// planVolumes finds a place for all that the containers mount. What has none blocks the move.
func (p *planner) planVolumes(ctx context.Context) error {
	// Named volumes also exist after `docker compose down`.
	places := map[string]compose.Volume{}
	for _, v := range p.result.Volumes {
		if v.Name != "" {
			places[v.Name] = v
		}
	}
	for _, c := range p.containers {
		if err := p.placeMounts(ctx, c, places); err != nil {
			return err
		}
	}
	claims, err := claimsOf(p.result)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(places)) {
		if err := p.planVolume(ctx, name, places[name], claims); err != nil {
			return err
		}
	}
	return p.checkClaims(ctx, claims)
}

func (p *planner) placeMounts(ctx context.Context, c *container, places map[string]compose.Volume) error {
	service := serviceIn(p.result, c.service())
	if service == nil {
		p.Report.Add(intake.Stays, "container %s: its service is in no active profile", c.Name)
		return nil
	}
	for _, m := range c.Mounts {
		if m.Type == "bind" {
			p.checkBind(c, m.Source, m.Destination)
		}
		if _, placed := places[m.Name]; m.Type != "volume" || placed {
			continue
		}
		v, err := p.Docker.volume(ctx, m.Name)
		if err != nil {
			return fmt.Errorf("look at volume %s: %w", m.Name, err)
		}
		i := slices.IndexFunc(p.result.Volumes, func(v compose.Volume) bool { return v.Service == service.Name && v.Target == path.Clean(m.Destination) })
		switch {
		case !v.isDirectory():
			p.Report.Add(intake.Volumes, "%s: is not copied; the pods mount %s, as Docker does", m.Name, v.Options["device"])
		case !regexp.MustCompile(`^[0-9a-f]{64}$`).MatchString(m.Name):
			p.Report.Add(intake.Blocks, "container %s has the volume %s, which is not in the project's files: add it, or run `docker compose up -d` first", c.Name, m.Name)
		case i >= 0:
			places[m.Name] = p.result.Volumes[i]
		case service.Claim != "":
			places[m.Name] = compose.Volume{Service: service.Name, Target: m.Destination, Claim: service.Claim, SubPath: containeroptions.VolumeDir(service.Dir, m.Destination)}
		default:
			p.Report.Add(intake.Stays, "the anonymous volume at %s of %s: replicas start with empty ones", m.Destination, c.Name)
		}
	}
	return nil
}

// checkBind checks that the pods get the same data. A path with ~ or a variable may mean something else for Skiff.
func (p *planner) checkBind(c *container, source, target string) {
	// The converter has the folder under the project's name.
	isSame := func(b compose.Bind) bool {
		if rest, ok := strings.CutPrefix(b.Path+"/", path.Join(path.Dir(p.Record.Dir), p.Record.Project)+"/"); ok {
			b.Path = path.Join(p.Record.Dir, rest)
		}
		return paths.Resolve(b.Path) == paths.Resolve(source)
	}
	if slices.ContainsFunc(p.result.Binds, isSame) {
		p.Report.Add(intake.Volumes, "%s: stays where it is", source)
	} else if !slices.Contains(p.files, paths.Resolve(source)) && !strings.HasPrefix(target, "/run/secrets/") {
		p.Report.Add(intake.Blocks, "container %s mounts %s, and its pod would not: write that path into the Compose file, without ~ and variables of your shell", c.Name, source)
	}
}

func (p *planner) planVolume(ctx context.Context, name string, place compose.Volume, claims map[string]*corev1.PersistentVolumeClaim) error {
	v, err := p.Docker.volume(ctx, name)
	switch {
	case errors.Is(err, errNotFound):
		return nil
	case err != nil:
		return fmt.Errorf("look at volume %s: %w", name, err)
	case !v.isDirectory():
		if _, err := p.Box.Client.CoreV1().PersistentVolumeClaims(p.result.Namespace).Get(ctx, place.Claim, metav1.GetOptions{}); err != nil {
			p.Report.Add(intake.Blocks, "volume %s is not a directory of Docker, and cannot be copied: create PVC %s/%s with its data", name, p.result.Namespace, place.Claim)
		}
		return nil
	}
	for _, c := range p.others {
		if c.State.Running && slices.ContainsFunc(c.Mounts, func(m mount) bool { return m.Name == name }) {
			p.Report.Add(intake.Blocks, "container %s also has volume %s, and would go on writing to Docker's copy: stop it", c.Name, name)
		}
	}
	usage, err := diskusage.Of(ctx, v.Mountpoint)
	if _, missing := os.Stat(v.Mountpoint); missing != nil || err != nil {
		return fmt.Errorf("volume %s cannot be read on this box: %w", name, errors.Join(missing, err))
	}
	if claims[place.Claim] == nil { // an external volume
		claims[place.Claim] = &corev1.PersistentVolumeClaim{
			Name: place.Claim,
			Spec: corev1.PersistentVolumeClaimSpec{
				AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("100Gi")}},
			},
		}
	}
	i := slices.IndexFunc(p.fills, func(f *fill) bool { return f.claim.Name == place.Claim })
	if i < 0 {
		i, p.fills = len(p.fills), append(p.fills, &fill{claim: claims[place.Claim], sources: map[string]string{}})
	}
	if place.Name == "" {
		name = fmt.Sprintf("the anonymous volume at %s of %s", place.Target, place.Service)
	}
	if f := p.fills[i]; f.sources[place.SubPath] == "" {
		f.sources[place.SubPath], f.bytes = v.Mountpoint, f.bytes+usage.Bytes
		p.Report.Add(intake.Volumes, "%s: %s, copied to PVC %s/%s", name, printable.Bytes(usage.Bytes), p.result.Namespace, place.Claim)
	} else {
		p.Report.Add(intake.Blocks, "%s exists twice: remove the service's further containers", name)
	}
	return nil
}

// checkClaims makes sure that no data here is replaced, and completes the claims that are filled.
func (p *planner) checkClaims(ctx context.Context, claims map[string]*corev1.PersistentVolumeClaim) error {
	ns := p.result.Namespace
	classes, err := p.Box.Classes(ctx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		_, err := p.Box.Client.CoreV1().PersistentVolumeClaims(ns).Get(ctx, name, metav1.GetOptions{})
		switch {
		case intake.IgnoreNotFound(err) != nil:
			return err
		case err != nil || slices.Contains(p.Record.Claims, name):
			p.newClaims = append(p.newClaims, name)
		case slices.ContainsFunc(p.fills, func(f *fill) bool { return f.claim.Name == name }):
			p.Report.Add(intake.Blocks, "PVC %s/%s exists, and is never overwritten: delete it if its data may go", ns, name)
		}
	}
	for _, f := range p.fills {
		class := ptr.Deref(f.claim.Spec.StorageClassName, classes.Local())
		if !classes.Fillable(class) {
			p.Report.Add(intake.Blocks, "this cluster has no storage class for local volumes: create one")
		}
		f.claim.Namespace, f.claim.Spec.StorageClassName = ns, &class
		if intake.Fit(f.claim, f.bytes); p.Record.Phase != intake.Starting {
			p.needs[p.Box.Parent(classes, class)] += f.bytes
		}
	}
	return nil
}

func claimsOf(result *compose.Result) (map[string]*corev1.PersistentVolumeClaim, error) {
	claims := map[string]*corev1.PersistentVolumeClaim{}
	for decoder := utilyaml.NewYAMLToJSONDecoder(strings.NewReader(result.YAML)); ; {
		var u unstructured.Unstructured
		if err := decoder.Decode(&u.Object); errors.Is(err, io.EOF) {
			return claims, nil
		} else if err != nil {
			return nil, err
		}
		if u.GetKind() == "PersistentVolumeClaim" {
			claims[u.GetName()] = &corev1.PersistentVolumeClaim{}
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, claims[u.GetName()]); err != nil {
				return nil, err
			}
		}
	}
}
