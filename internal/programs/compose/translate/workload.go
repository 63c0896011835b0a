package translate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/containeroptions"
)

const hostnameLabel = "kubernetes.io/hostname"

// addWorkload adds a pod's Deployment, Job or CronJobs, unless it has done so. All containers have to be known.
func (t *translator) addWorkload(p *pod) {
	if p.workload != "" {
		return
	}
	p.workload = p.name
	notes := map[string]string{}
	for _, s := range p.members {
		maps.Copy(notes, t.annotationsOf(s.where+".labels", s.Labels))
	}
	metadata := object{"labels", t.labels(p.name), "annotations", notes}
	switch p.kind {
	case "Deployment":
		strategy := object{}
		if p.replicas() <= 1 {
			strategy = object{"type", "Recreate"}
		}
		t.add("apps/v1", p.kind, p.name, metadata, "spec", object{
			"replicas", new(p.replicas()), "strategy", strategy, "selector", object{"matchLabels", t.labels(p.name)}, "template", t.template(p, ""),
		})
	case "Job":
		spec := t.jobSpec(p)
		p.workload += "-" + hash(spec.String()) // a Job cannot be changed
		t.add("batch/v1", p.kind, p.workload, metadata, "spec", spec)
	case "CronJob":
		t.addCronJobs(p, metadata)
	}
	for _, s := range p.members {
		out := compose.Service{Name: s.Name, Image: t.imageOf(s), Kind: p.kind, Object: p.workload, Build: s.Build != nil}
		if s.options.ImageVolumes != "" {
			out.Claim, out.Dir = t.projectClaim(), s.container
		}
		t.result.Services = append(t.result.Services, out)
	}
}

func (t *translator) jobSpec(p *pod) (spec object) {
	if p.replicas() > 1 {
		spec = object{"completions", p.replicas(), "parallelism", p.replicas()}
	}
	switch policy, attempts := p.owner().restart(); {
	case policy == types.RestartPolicyNo:
		return append(spec, "backoffLimit", new(0), "template", t.template(p, "Never"))
	case policy != "":
		spec = append(spec, "backoffLimit", cmp.Or(attempts, math.MaxInt32))
	}
	return append(spec, "template", t.template(p, "OnFailure"))
}

func (t *translator) addCronJobs(p *pod, metadata object) {
	s, job := p.owner(), object{"spec", t.jobSpec(p)}
	if len(s.triggers.Schedule) == 0 {
		note := "Run it with: kubectl create job --from cronjob/" + p.name + " NAME"
		t.add("batch/v1", p.kind, p.name, metadata, "spec", object{"suspend", noted{note, true}, "schedule", "@yearly", "jobTemplate", job})
	}
	for i, when := range s.triggers.Schedule {
		// With Forbid, Kubernetes starts a run that is due as soon as the previous one has ended.
		deadline := 0
		if when.MissedFires == "skip" || when.Concurrency == "forbid" && when.MissedFires == "" {
			deadline = 60
		}
		name := p.name
		if i > 0 {
			name = t.name("Service", fmt.Sprint(s.where, i), fmt.Sprint(p.name, "-", i+1))
		}
		t.add("batch/v1", p.kind, name, metadata, "spec", object{
			"schedule", when.Cron, "timeZone", when.Timezone, "concurrencyPolicy", "Forbid", "startingDeadlineSeconds", deadline, "jobTemplate", job,
		})
	}
}

func (t *translator) template(p *pod, restartPolicy string) object {
	labels := t.labels(p.name)
	maps.Copy(labels, t.networkLabels(p))
	spec := slices.Concat(
		object{"restartPolicy", restartPolicy, "automountServiceAccountToken", new(false), "enableServiceLinks", new(false)},
		object{"terminationGracePeriodSeconds", new(gracePeriod(p)), "runtimeClassName", p.runtimeClass},
		t.placement(p), t.namespaces(p), t.resolver(p), object{"securityContext", t.podSecurity(p)},
		object{"initContainers", p.initContainers, "containers", p.containers, "volumes", p.volumes},
	)
	return object{"metadata", object{"labels", labels, "annotations", t.podAnnotations(p)}, "spec", spec}
}

func gracePeriod(p *pod) (longest int64) {
	for _, s := range p.members {
		longest = max(longest, seconds(s.StopGracePeriod, 10))
	}
	return longest
}

// seconds rounds up.
func seconds(d *types.Duration, fallback int64) int64 {
	if d == nil {
		return fallback
	}
	return int64(min(max(math.Ceil(time.Duration(*d).Seconds()), 0), math.MaxInt32))
}

// placement ties all pods to the node if one needs it, because they share a claim.
func (t *translator) placement(p *pod) (o object) {
	if t.onNode && t.request.Node != "" {
		o = object{"nodeSelector", object{hostnameLabel, t.request.Node}}
	}
	if p.hasData && p.replicas() <= 1 {
		term := object{"topologyKey", hostnameLabel, "labelSelector", object{"matchLabels", t.labels(p.name)}}
		o = append(o, "affinity", noted{
			"One copy at a time, also while a deleted pod ends.",
			object{"podAntiAffinity", object{"requiredDuringSchedulingIgnoredDuringExecution", []object{term}}},
		})
	}
	return o
}

// namespaces returns the fields for what the pod shares with the node, and its containers with one another.
func (t *translator) namespaces(p *pod) object {
	var hostPID, hostIPC, sharePIDs bool
	for _, s := range p.members {
		hostPID, hostIPC = hostPID || s.Pid == "host", hostIPC || s.Ipc == "host"
		for _, shared := range [][2]string{{"pid", s.Pid}, {"ipc", s.Ipc}} {
			if other, refers := t.referredTo(shared[1]); refers && (other == nil || other.pod != p) {
				t.refuse(s.where+"."+shared[0], "only the containers of one pod can share that: add `network_mode: %s`", shared[1])
			} else if refers && shared[0] == "pid" {
				sharePIDs = true
			}
		}
	}
	// The pod's own first process then reaps orphans, as Docker's init does. Some images have to be the first themselves.
	hasInit := func(s *service) bool { return s.Init != nil && *s.Init }
	sharePIDs = sharePIDs || !slices.ContainsFunc(p.members, func(s *service) bool { return !hasInit(s) })
	for _, s := range p.members {
		if hasInit(s) && !sharePIDs {
			t.warn(s.where+".init", "has no effect unless all services that share the network have it")
		}
		if hostPID && s.Pid != "host" || hostIPC && s.Ipc != "host" {
			t.warn(s.where, "also gets the node's processes or IPC, because a service that shares its network does")
		}
	}
	return object{"hostNetwork", t.onHostNetwork(p), "hostPID", hostPID, "hostIPC", hostIPC, "shareProcessNamespace", sharePIDs && !hostPID}
}

func (t *translator) podSecurity(p *pod) object {
	var groups []int64
	sysctls := map[string]string{}
	for _, s := range p.members {
		for _, group := range s.GroupAdd {
			if id, err := strconv.ParseInt(group, 10, 32); err == nil && !slices.Contains(groups, id) {
				groups = append(groups, id)
			}
		}
		for _, name := range sorted(s.Sysctls) {
			switch where := s.where + ".sysctls"; {
			case strings.HasPrefix(name, "net.") && t.onHostNetwork(p):
				t.refuse(where, "%s would change the node's network: set it in /etc/sysctl.d there", name)
			case containeroptions.MaySet(name, s.hasCapability("NET_ADMIN")):
				s.options.Sysctls = with(s.options.Sysctls, name, s.Sysctls[name])
			case !strings.HasPrefix(name, "net.") && !strings.HasPrefix(name, "fs.mqueue.") && !strings.HasPrefix(name, "kernel."):
				t.refuse(where, "%s is for the whole node: set it in /etc/sysctl.d there", name)
			default:
				if sysctls[name] = s.Sysctls[name]; !containeroptions.IsSafeSysctl(name) {
					t.warn(where, "the pod only starts on a node with `allowed-unsafe-sysctls: [%s]` in its configuration", name)
				}
			}
		}
	}
	return object{"seccompProfile", object{"type", "RuntimeDefault"}, "supplementalGroups", groups, "sysctls", nameValues(sysctls)}
}

func nameValues(values map[string]string) (list []object) {
	for _, name := range sorted(values) {
		list = append(list, object{"name", name, "value", new(values[name])})
	}
	return list
}

func with[V any](m map[string]V, key string, value V) map[string]V {
	if m == nil {
		m = map[string]V{}
	}
	m[key] = value
	return m
}

func (t *translator) podAnnotations(p *pod) (o object) {
	notes := t.lanAnnotation(p)
	var inputs []string
	comment := "What Docker does and Kubernetes has no field for. Only Skiff applies it."
	for _, s := range slices.Concat(p.hooks, p.members) {
		maps.Copy(notes, t.annotationsOf(s.where+".annotations", s.Annotations))
		s.options.DependsOn = t.dependenciesOf(s)
		text, _ := json.Marshal(s.options) // cannot fail
		if _, err := containeroptions.Parse(string(text)); err != nil {
			t.refuse(s.where, "%v", err)
		} else if string(text) != "{}" {
			o, comment = append(o, containeroptions.Prefix+s.container, noted{comment, string(text)}), ""
		}
		inputs = append(inputs, s.inputs...)
	}
	if len(inputs) > 0 {
		o = append(o, "checksum/config", noted{"Changes with the pod's Secrets and ConfigMaps, which restarts it.", hash(fmt.Sprintf("%q", inputs))})
	}
	for _, key := range sorted(notes) {
		if key != "checksum/config" && !strings.HasPrefix(key, containeroptions.Prefix) {
			o = append(o, key, new(notes[key]))
		}
	}
	return o
}

// fingerprint changes with a service's attributes and files.
func (t *translator) fingerprint(s *service) string {
	text, _ := json.Marshal(s.ServiceConfig) // cannot fail
	return hash(string(text)) + s.filesHash
}

var annotationKey = regexp.MustCompile(`^([a-z0-9]([a-z0-9.-]{0,200}[a-z0-9])?/)?[A-Za-z0-9]([\w.-]{0,61}[A-Za-z0-9])?$`)

// annotationsOf leaves out Traefik's labels, which become routes, and can have passwords.
func (t *translator) annotationsOf(where string, labels map[string]string) map[string]string {
	out := map[string]string{}
	for _, key := range sorted(labels) {
		switch {
		case strings.HasPrefix(strings.ToLower(key), "traefik."):
		case annotationKey.MatchString(key):
			out[key] = labels[key]
		default:
			t.warn(where, "%s is left out, because an annotation cannot have that name", key)
		}
	}
	return out
}
