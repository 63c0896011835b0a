package volume

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/budget"
)

// defaultMode is the file mode if the volume does not specify one.
const defaultMode int32 = 0o644

// maxContent limits the total size of the files in a pod's configMap, secret, downwardAPI and
// projected volumes, in bytes. They are held in the node's memory, and a pod may refer to the same
// object or field any number of times.
const maxContent = 64 << 20

// fileOverhead is what a file or directory takes even if it has one byte: an inode, an entry and most of a page.
const fileOverhead = 4 << 10

// setUpProjected writes the content of a configMap, secret, downwardAPI or projected volume. It
// returns how long the content is valid, 0 if it contains no token.
func (m *Manager) setUpProjected(ctx context.Context, pod *corev1.Pod, v *corev1.Volume, podIPs []string, room *int) (time.Duration, error) {
	p := &contentBuilder{m: m, ctx: ctx, pod: pod, volume: v, podIPs: podIPs, budget: room, files: map[string]file{}}
	var err error
	switch {
	case v.ConfigMap != nil:
		err = p.configMap(v.ConfigMap.Name, v.ConfigMap.Items, mode(v.ConfigMap.DefaultMode), v.ConfigMap.Optional)
	case v.Secret != nil:
		err = p.secret(v.Secret.SecretName, v.Secret.Items, mode(v.Secret.DefaultMode), v.Secret.Optional)
	case v.DownwardAPI != nil:
		err = p.downward(v.DownwardAPI.Items, mode(v.DownwardAPI.DefaultMode))
	case v.Projected != nil:
		err = p.projected(v.Projected)
	}
	if err != nil {
		return 0, err
	}
	dir := m.path(pod.UID, v)
	if v.ConfigMap == nil {
		// Secrets are never written to disk.
		if err := tmpfs(m.cfg.Mounter, dir, "mode=0777"); err != nil {
			return 0, err
		}
	}
	return p.validFor, writeAtomically(dir, p.files, FSGroup(pod))
}

func mode(m *int32) int32 { return ptr.Deref(m, defaultMode) }

// contentBuilder collects the files of one volume.
type contentBuilder struct {
	m      *Manager
	ctx    context.Context
	pod    *corev1.Pod
	volume *corev1.Volume
	podIPs []string
	budget *int
	files  map[string]file
	// validFor is the time until the content must be built again, 0 for no limit.
	validFor time.Duration
}

func (c *contentBuilder) put(path string, f file) error {
	if *c.budget -= len(f.data) + fileOverhead*(1+strings.Count(path, "/")); *c.budget < 0 {
		return fmt.Errorf("the pod's configMap, secret, downwardAPI and projected volumes exceed %d MiB in total", maxContent>>20)
	}
	if err := c.m.budget().Charge(c.pod, budget.Kernel, "files", int64(maxContent-*c.budget)); err != nil {
		return err
	}
	c.files[path] = f
	return nil
}

func (c *contentBuilder) configMap(name string, items []corev1.KeyToPath, mode int32, optional *bool) error {
	cm, err := c.m.cfg.Objects.ConfigMap(c.ctx, c.pod.Namespace, name)
	if err != nil {
		if ptr.Deref(optional, false) && apierrors.IsNotFound(err) {
			return nil
		}
		return err
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(cm.Data)), maps.Keys(cm.BinaryData))
	return c.add(keys, func(key string) ([]byte, bool) {
		if data, ok := cm.BinaryData[key]; ok {
			return data, true
		}
		text, ok := cm.Data[key]
		return []byte(text), ok
	}, items, mode, ptr.Deref(optional, false), "configmap references non-existent config key: %s")
}

func (c *contentBuilder) secret(name string, items []corev1.KeyToPath, mode int32, optional *bool) error {
	s, err := c.m.cfg.Objects.Secret(c.ctx, c.pod.Namespace, name)
	if err != nil {
		if ptr.Deref(optional, false) && apierrors.IsNotFound(err) {
			return nil
		}
		return err
	}
	return c.add(slices.Collect(maps.Keys(s.Data)), func(key string) ([]byte, bool) {
		data, ok := s.Data[key]
		return data, ok
	}, items, mode, ptr.Deref(optional, false), "references non-existent secret key: %s")
}

// add adds all keys, or only the selected items under their paths.
func (c *contentBuilder) add(keys []string, get func(key string) ([]byte, bool), items []corev1.KeyToPath, mode int32, optional bool, missing string) error {
	if len(items) == 0 {
		for _, key := range keys {
			data, _ := get(key)
			if err := c.put(key, file{data: data, mode: mode}); err != nil {
				return err
			}
		}
		return nil
	}
	for _, item := range items {
		content, ok := get(item.Key)
		if !ok {
			if optional {
				continue
			}
			return fmt.Errorf(missing, item.Key)
		}
		f := file{data: content, mode: mode}
		f.mode = ptr.Deref(item.Mode, f.mode)
		if err := c.put(item.Path, f); err != nil {
			return err
		}
	}
	return nil
}

func (c *contentBuilder) downward(items []corev1.DownwardAPIVolumeFile, mode int32) error {
	for i := range items {
		item := &items[i]
		text, err := c.m.field(c.pod, item, c.podIPs)
		if err != nil {
			return err
		}
		f := file{data: []byte(text), mode: mode}
		f.mode = ptr.Deref(item.Mode, f.mode)
		if err := c.put(item.Path, f); err != nil {
			return err
		}
	}
	return nil
}

func (c *contentBuilder) projected(v *corev1.ProjectedVolumeSource) error {
	mode := mode(v.DefaultMode)
	for i := range v.Sources {
		var err error
		switch s := &v.Sources[i]; {
		case s.ConfigMap != nil:
			err = c.configMap(s.ConfigMap.Name, s.ConfigMap.Items, mode, s.ConfigMap.Optional)
		case s.Secret != nil:
			err = c.secret(s.Secret.Name, s.Secret.Items, mode, s.Secret.Optional)
		case s.DownwardAPI != nil:
			err = c.downward(s.DownwardAPI.Items, mode)
		case s.ServiceAccountToken != nil:
			err = c.token(s.ServiceAccountToken, mode)
		case s.ClusterTrustBundle != nil:
			err = c.trustBundle(s.ClusterTrustBundle, mode)
		case s.PodCertificate != nil:
			err = c.podCertificate(s.PodCertificate, i, mode)
		default:
			err = fmt.Errorf("projected volume source %d has an unknown type", i)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *contentBuilder) token(t *corev1.ServiceAccountTokenProjection, mode int32) error {
	text, good, err := c.m.token(c.ctx, c.pod, t)
	if err != nil {
		return err
	}
	c.expiresIn(good)
	return c.put(t.Path, c.privateFile([]byte(text), mode))
}

// privateFile returns a file that only the pod's user and group can read, if the pod has any.
func (c *contentBuilder) privateFile(data []byte, mode int32) file {
	f := file{data: data, mode: mode, user: fsUser(c.pod)}
	if f.user != nil || FSGroup(c.pod) != nil {
		f.mode = 0o600 // setVolumeOwnership adds the group permissions
	}
	return f
}

func (c *contentBuilder) expiresIn(d time.Duration) {
	if d > 0 && (c.validFor == 0 || d < c.validFor) {
		c.validFor = d
	}
}
