package translate

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/containeroptions"
)

// imageVolumesPath stands for the VOLUMEs of the image. The container never sees it.
const imageVolumesPath = "/.image-volumes"

type mount struct {
	volume, path, subPath, propagation string
	readOnly, tmpfs                    bool
}

func (t *translator) mountsOf(s *service) []object {
	var all []mount
	// Of two mounts with one path, the service's own wins over an inherited one.
	add := func(m mount) {
		m.path = path.Join("/", m.path)
		all = append(slices.DeleteFunc(all, func(old mount) bool { return old.path == m.path }), m)
	}
	for _, m := range t.inheritedMounts(s) {
		add(m)
	}
	for _, m := range slices.Concat(t.volumeMounts(s, s), t.memoryMounts(s), t.deviceMounts(s), t.fileMounts(s)) {
		add(m)
	}
	for _, m := range all {
		if m.tmpfs && !m.readOnly {
			s.options.Tmpfs = append(s.options.Tmpfs, m.path)
		}
	}
	list := mapped(all, func(m mount) object {
		return object{"name", m.volume, "mountPath", m.path, "subPath", m.subPath, "readOnly", m.readOnly, "mountPropagation", m.propagation}
	})
	if s.pod.replicas() > 1 {
		t.warn(s.where, "with replicas, anonymous volumes and the VOLUMEs of the image are lost with each pod: name those that have data")
		return list
	}
	s.options.ImageVolumes = imageVolumesPath
	note := noted{"Skiff keeps the VOLUMEs of the image here.", t.projectVolume(s.pod)}
	return append(list, object{"name", note, "mountPath", imageVolumesPath, "subPath", cmp.Or(s.parent, s).container})
}

func (t *translator) inheritedMounts(s *service) (all []mount) {
	if s.parent != nil {
		all = t.volumeMounts(s, s.parent)
	}
	for _, entry := range s.VolumesFrom {
		name, readOnly := strings.CutSuffix(strings.TrimSuffix(entry, ":rw"), ":ro")
		other, refers := t.referredTo(name)
		if !refers {
			other = t.services[name]
		}
		if other == nil {
			t.refuse(s.where+".volumes_from", "%s is not in this project: name its volumes", name)
			continue
		}
		t.warn(s.where+".volumes_from", "only has what %s lists in volumes, not the VOLUMEs of its image", other.Name)
		for _, m := range t.volumeMounts(s, other) {
			m.readOnly = m.readOnly || readOnly
			all = append(all, m)
		}
	}
	return all
}

// volumeMounts mounts the volumes of a service, owner, in the container of s.
func (t *translator) volumeMounts(s, owner *service) (all []mount) {
	for _, v := range owner.Volumes {
		m := mount{path: path.Join("/", v.Target), readOnly: v.ReadOnly}
		switch where := owner.where + ".volumes"; v.Type {
		case types.VolumeTypeBind:
			t.bind(s, where, v, &m)
		case types.VolumeTypeVolume:
			t.volume(s, owner, v, &m)
		case types.VolumeTypeTmpfs:
			m.volume, m.tmpfs = t.memoryVolume(s, m.path, int64(cmp.Or(v.Tmpfs, &types.ServiceVolumeTmpfs{}).Size)), true
		case types.VolumeTypeImage:
			m.volume = t.podVolume(s.pod, "image "+v.Source, path.Base(v.Source), "image", object{"reference", v.Source, "pullPolicy", "IfNotPresent"})
			m.subPath, m.readOnly = cmp.Or(v.Image, &types.ServiceVolumeImage{}).SubPath, true
		default:
			t.refuse(where, "the type %s is for Windows or Docker Swarm: use volume or bind", v.Type)
		}
		all = append(all, m)
	}
	return all
}

func (t *translator) bind(s *service, where string, v types.ServiceVolumeConfig, m *mount) {
	source, options := path.Clean(v.Source), cmp.Or(v.Bind, &types.ServiceVolumeBind{})
	switch name := path.Base(source); {
	case name == "docker.sock" || name == "podman.sock" || name == "containerd.sock":
		t.refuse(where, "there is no Docker behind %s: remove the mount and turn off what needs it, or remove the service; Traefik's labels work without Traefik", v.Source)
	case !path.IsAbs(source):
		t.refuse(where, "%s is not a path on Linux", v.Source)
	case t.Environment["HOME"] == "" && strings.Contains(source+"/", "/~/"):
		t.refuse(where, "~ has no meaning here: add HOME=/home/NAME to .env, or write the whole path")
	case t.request.Dir == "" && strings.HasPrefix(source+"/", compose.NoDir+"/"):
		// No service's directory begins with an underscore.
		m.volume, m.subPath = t.projectVolume(s.pod), "_files"+strings.TrimPrefix(source, compose.NoDir)
		t.warn(where, "there is no folder, so .%s is a directory in the claim %s, and empty at first; for a file, use configs with content", strings.TrimPrefix(source, compose.NoDir), t.projectClaim())
		return
	}
	m.volume = t.hostPath(s, source, m.readOnly)
	if !bool(options.CreateHostPath) && !slices.Contains(s.options.Existing, m.path) {
		s.options.Existing = append(s.options.Existing, m.path)
	}
	switch mode := strings.TrimPrefix(options.Propagation, "r"); {
	case mode == "shared" && s.Privileged:
		m.propagation = "Bidirectional"
	case mode == "shared":
		t.warn(where, "the node only sees what the container mounts in %s if that is privileged", m.path)
		fallthrough
	case mode == "slave":
		m.propagation = "HostToContainer"
	}
}

// hostPath has no type, so that it can be a file or a directory. As with Docker, a missing one becomes a directory.
func (t *translator) hostPath(s *service, source string, readOnly bool) string {
	t.onNode, s.pod.hasData = true, s.pod.hasData || !readOnly
	if b := (compose.Bind{Service: s.Name, Path: source, ReadOnly: readOnly}); !slices.Contains(t.result.Binds, b) {
		t.result.Binds = append(t.result.Binds, b)
	}
	return t.podVolume(s.pod, "bind "+source, cmp.Or(strings.Trim(path.Base(source), "/"), "root"), "hostPath", object{"path", source})
}

// podVolume returns the name of the pod's volume for a thing, and adds it if there is none.
func (t *translator) podVolume(p *pod, thing, wish, kind string, source any) string {
	_, exists := t.names[[2]string{"volume of " + p.name, thing}]
	name := t.name("volume of "+p.name, thing, wish)
	if !exists {
		p.volumes = append(p.volumes, object{"name", name, kind, source})
	}
	return name
}

func (t *translator) memoryVolume(s *service, at string, bytes int64) string {
	source := object{"medium", "Memory"}
	if bytes > 0 {
		source = append(source, "sizeLimit", size(bytes))
	}
	return t.podVolume(s.pod, "tmpfs "+s.container+at, path.Base(at), "emptyDir", source)
}

func (t *translator) memoryMounts(s *service) (all []mount) {
	if s.ShmSize > 0 && s.Ipc != "host" {
		all = append(all, mount{volume: t.memoryVolume(s, "/dev/shm", int64(s.ShmSize)), path: "/dev/shm"})
	}
	for _, entry := range s.Tmpfs {
		at, options, _ := strings.Cut(entry, ":")
		bytes, readOnly := t.tmpfsOptions(s.where+".tmpfs", options)
		all = append(all, mount{volume: t.memoryVolume(s, at, bytes), path: at, readOnly: readOnly, tmpfs: true})
	}
	return all
}

func (t *translator) tmpfsOptions(where, options string) (bytes int64, readOnly bool) {
	var ignored []string
	for option := range strings.SplitSeq(options, ",") {
		text, isSize := strings.CutPrefix(option, "size=")
		if n, err := units.RAMInBytes(text); isSize && err == nil {
			bytes = n
		} else if option == "ro" {
			readOnly = true
		} else if !slices.Contains([]string{"", "rw", "exec", "mode=1777"}, option) {
			ignored = append(ignored, option)
		}
	}
	if len(ignored) > 0 {
		t.warn(where, "%s has no effect: all users of the container can write to it, and run its files", strings.Join(ignored, ","))
	}
	return bytes, readOnly
}

func (t *translator) deviceMounts(s *service) (all []mount) {
	for _, d := range s.Devices {
		source := path.Clean(d.Source)
		if !path.IsAbs(source) {
			continue // see addGPUs
		} else if !containeroptions.IsDevicePath(source) {
			t.refuse(s.where+".devices", "%s is not a device in /dev: mount it as a volume", source)
		}
		m := mount{path: path.Join("/", cmp.Or(d.Target, source)), readOnly: d.Permissions != "" && !strings.Contains(d.Permissions, "w")}
		m.volume = t.podVolume(s.pod, "bind "+source, path.Base(source), "hostPath", object{"path", source})
		t.onNode, s.options.Devices, all = true, append(s.options.Devices, m.path), append(all, m)
	}
	return all
}

// fileMounts mounts secrets and configs. Each is a single file, so the image's other files next to it stay visible.
func (t *translator) fileMounts(s *service) (all []mount) {
	for _, r := range s.Secrets {
		all = append(all, t.fileMount(s, "secrets", "/run/secrets", types.FileReferenceConfig(r), types.FileObjectConfig(t.Secrets[r.Source])))
	}
	for _, r := range s.Configs {
		all = append(all, t.fileMount(s, "configs", "/", types.FileReferenceConfig(r), types.FileObjectConfig(t.Configs[r.Source])))
	}
	return all
}

func (t *translator) fileMount(s *service, section, dir string, r types.FileReferenceConfig, f types.FileObjectConfig) mount {
	where, key := section+"."+r.Source, secretKeyOf(r.Source)
	content := t.contentOf(where, f)
	kind, field, nameField := "Secret", "secret", "secretName"
	if section == "configs" && !t.hasSecret(content) {
		kind, field, nameField = "ConfigMap", "configMap", "name"
	}
	name := label(f.Name)
	if f.External {
		t.warn(where, "the pod waits until there is a %s %s with the key %s", kind, name, key)
	} else {
		name = t.name(kind, where, r.Source)
		t.addData(s, kind, name, t.annotationsOf(where+".labels", f.Labels), map[string]string{key: content})
	}
	mode := int(*cmp.Or(r.Mode, new(types.FileMode(0o444)))) & 0o777
	if cmp.Or(r.UID, "0") != "0" || cmp.Or(r.GID, "0") != "0" || mode&0o004 == 0 && s.User != "" {
		t.warn(s.where+"."+section, "%s belongs to root, and all users of the container can read it", r.Source)
		mode |= 0o444 | mode&0o100>>3 | mode&0o100>>6
	}
	m := mount{path: cmp.Or(r.Target, r.Source), subPath: key, readOnly: true}
	if !path.IsAbs(m.path) {
		m.path = path.Join(dir, m.path)
	}
	source := object{nameField, name, "defaultMode", new(mode), "items", []object{{"key", key, "path", key}}}
	m.volume = t.podVolume(s.pod, where+" "+source.String(), r.Source, field, source)
	return m
}

func (t *translator) contentOf(where string, f types.FileObjectConfig) string {
	if _, isSet := t.Environment[f.Environment]; f.Environment != "" && f.Content == "" && !isSet {
		t.unset = append(t.unset, f.Environment)
		t.refuse(where, "the variable %s is not set: add %[1]s=VALUE to .env", f.Environment)
	}
	if f.File == "" {
		return f.Content
	}
	content, err := t.Files.Read(f.File)
	if err != nil {
		t.refuse(where, "%v", err)
	}
	return string(content)
}
