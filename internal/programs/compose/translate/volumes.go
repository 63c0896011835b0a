package translate

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/containeroptions"
)

// defaultSize is large, because Docker's volumes have no size. A local volume only takes what it has.
const defaultSize = "100Gi"

const anonymousSuffix = "-anonymous"

// volume mounts a named or an anonymous volume of owner.
func (t *translator) volume(s, owner *service, v types.ServiceVolumeConfig, m *mount) {
	options := cmp.Or(v.Volume, &types.ServiceVolumeVolume{})
	isClaim := true
	switch {
	case v.Source != "":
		m.subPath = options.Subpath
		isClaim = t.namedVolume(s, v.Source, m)
	case s.pod.replicas() > 1:
		m.volume = t.podVolume(s.pod, "anonymous "+owner.container+m.path, path.Base(m.path), "emptyDir", &object{})
	default:
		m.volume, m.subPath = t.projectVolume(s.pod), containeroptions.VolumeDir(owner.container, m.path)
		t.listVolume(compose.Volume{Service: owner.Name, Target: m.path, Claim: t.projectClaim(), SubPath: m.subPath})
	}
	inMemory := !isClaim && t.Volumes[v.Source].DriverOpts["type"] == "tmpfs"
	if !options.NoCopy && !inMemory && (isClaim || !m.readOnly) && !slices.Contains(s.options.Fill, m.path) {
		s.options.Fill = append(s.options.Fill, m.path)
	}
}

func (t *translator) listVolume(v compose.Volume) {
	if !slices.Contains(t.result.Volumes, v) {
		t.result.Volumes = append(t.result.Volumes, v)
	}
}

// namedVolume reports whether it is a claim.
func (t *translator) namedVolume(s *service, key string, m *mount) bool {
	v, where := t.Volumes[key], "volumes."+key
	kind, device, options := v.DriverOpts["type"], v.DriverOpts["device"], strings.Split(v.DriverOpts["o"], ",")
	switch {
	case v.Driver != "" && v.Driver != "local" && !bool(v.External):
		t.refuse(where+".driver", "Docker's plugins do not work here: create a PersistentVolumeClaim %s with a CSI driver, and set `external: true`", t.claimName(key))
	case slices.Contains(options, "bind") || slices.Contains(options, "rbind"):
		if !path.IsAbs(device) {
			device = path.Join(t.WorkingDir, device)
		}
		m.readOnly = m.readOnly || slices.Contains(options, "ro")
		t.bind(s, where, types.ServiceVolumeConfig{Source: device}, m)
	case kind == "nfs" || kind == "nfs4":
		t.nfs(s, key, device, options, m)
	case kind == "tmpfs":
		bytes, _ := t.tmpfsOptions(where, v.DriverOpts["o"])
		t.warn(where, "each service that mounts it has a tmpfs of its own, which starts empty")
		m.volume = t.memoryVolume(s, "/"+key, bytes)
	case kind != "" || device != "":
		t.refuse(where+".driver_opts", "only bind, nfs and tmpfs are supported: mount it on the node and bind that, or create a PersistentVolumeClaim %s and set `external: true`", t.claimName(key))
	default:
		m.volume = t.claimVolume(s.pod, t.claimOf(key))
		return true
	}
	return false
}

func (t *translator) nfs(s *service, key, device string, options []string, m *mount) {
	where, server, export := "volumes."+key+".driver_opts", "", device
	if i := strings.Index(device, ":/"); i >= 0 {
		server, export = device[:i], device[i+1:]
	}
	var ignored []string
	for _, option := range options {
		if address, ok := strings.CutPrefix(option, "addr="); ok {
			server = address
		} else if option == "ro" {
			m.readOnly = true
		} else if option != "rw" && option != "" {
			ignored = append(ignored, option)
		}
	}
	if server == "" || !path.IsAbs(export) {
		t.refuse(where, "NFS needs `o: addr=SERVER` and `device: \":/PATH\"`")
	} else if len(ignored) > 0 {
		t.warn(where, "%s has no effect: only a PersistentVolume can have mount options", strings.Join(ignored, ","))
	}
	s.pod.hasData = s.pod.hasData || !m.readOnly
	m.volume = t.podVolume(s.pod, where, key, "nfs", object{"server", server, "path", export})
}

// claimName is like the volume's name in Docker, without the project's prefix, so that it stays the same if the volume
// becomes external.
func (t *translator) claimName(key string) string {
	return label(strings.TrimPrefix(t.Volumes[key].Name, t.Name+"_"))
}

// claimOf returns the claim of a named volume. It never gets another name, which would mean other data.
func (t *translator) claimOf(key string) string {
	v, where, name := t.Volumes[key], "volumes."+key, t.claimName(key)
	if t.name("PersistentVolumeClaim", v.Name, name) != name || name == t.app+anonymousSuffix {
		t.refuse(where, "another volume has the claim %s: rename the newer one", name)
	}
	t.listVolume(compose.Volume{Name: v.Name, Claim: name, External: bool(v.External)})
	if v.External {
		t.warn(where, "the pods wait until there is a PersistentVolumeClaim %s in the namespace %s", name, t.result.Namespace)
		return name
	}
	if v.DriverOpts["o"] != "" {
		t.warn(where+".driver_opts", "has no effect: set the size with x-size")
	}
	t.addClaim(name, t.sizeIn(where+".x-size", v.Extensions["x-size"]), t.annotationsOf(where+".labels", v.Labels))
	return name
}

// projectClaim returns the claim for all that has no name: anonymous volumes, and the VOLUMEs of images, which only the node knows.
func (t *translator) projectClaim() string {
	name := t.app + anonymousSuffix
	t.addClaim(name, t.sizeIn("", nil), nil)
	return name
}

func (t *translator) projectVolume(p *pod) string { return t.claimVolume(p, t.projectClaim()) }

func (t *translator) claimVolume(p *pod, claim string) string {
	p.hasData = true
	return t.podVolume(p, "claim "+claim, claim, "persistentVolumeClaim", object{"claimName", claim})
}

func (t *translator) addClaim(name, size string, annotations map[string]string) {
	t.add("v1", "PersistentVolumeClaim", name, object{"annotations", annotations},
		"spec", object{"accessModes", []string{"ReadWriteOnce"}, "resources", object{"requests", object{"storage", size}}})
}

var quantity = regexp.MustCompile(`^[1-9]\d{0,5}[MGT]i$`)

// sizeIn returns the size in a value of the file, or else the project's default.
func (t *translator) sizeIn(where string, value any) string {
	if value == nil {
		if where, value = "x-volume-size", t.Extensions["x-volume-size"]; value == nil {
			return defaultSize
		}
	}
	if !quantity.MatchString(fmt.Sprint(value)) {
		t.refuse(where, "%v is not a size like 500Mi or 20Gi", value)
	}
	return fmt.Sprint(value)
}
