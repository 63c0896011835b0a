package translate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"skiff/internal/protocol/containeroptions"
)

// service is a service, a job or a pre_start hook. Each becomes a container.
type service struct {
	types.ServiceConfig
	// where is its place in the file, and container the name of its container.
	where, container string
	// triggers are those of a job, and parent is the service of a hook.
	triggers *types.TriggerConfig
	parent   *service
	pod      *pod
	options  containeroptions.Options
	// inputs are the contents of its Secrets and ConfigMaps.
	inputs []string
	// filesHash is the hash of its own inputs, without those of its dependencies.
	filesHash string
}

// pod is a service with those that use its network.
type pod struct {
	// members begin with the owner of the network, which gives the pod its name.
	members []*service
	name    string
	// kind is that of the workload, and workload its name, once it has been added.
	kind, workload string

	hooks                      []*service
	containers, initContainers []object
	volumes                    []object
	// hasData is true if two of these pods would write to the same files.
	hasData      bool
	runtimeClass string
	// published are the ports that clients outside the cluster reach. balanced and random are those of them that need a Service.
	published, balanced, random []port
}

func (p *pod) owner() *service { return p.members[0] }

func (p *pod) replicas() int { return p.owner().GetScale() }

// findPods groups the services. Those whose names are valid come first, so that they keep them.
func (t *translator) findPods() {
	for name, s := range t.Services {
		t.services[name] = &service{ServiceConfig: s, where: "services." + name}
	}
	for name, j := range t.Jobs {
		config := types.ServiceConfig{Name: name, ContainerSpec: j.ContainerSpec, WorkloadSpec: j.WorkloadSpec}
		t.services[name] = &service{ServiceConfig: config, where: "jobs." + name, triggers: cmp.Or(j.Triggers, &types.TriggerConfig{})}
	}
	if len(t.services) == 0 {
		t.refuse("services", "there is none, or all have profiles: choose some with COMPOSE_PROFILES in .env")
	}
	for _, name := range sorted(t.services) {
		if name == label(name) {
			t.name("Service", name, name)
		}
	}
	for _, name := range sorted(t.services) {
		s := t.services[name]
		if s.container = t.name("Service", name, name); t.networkOwner(s) == s {
			s.pod = &pod{name: s.container, members: []*service{s}}
			t.pods = append(t.pods, s.pod)
		}
	}
	for _, name := range sorted(t.services) {
		if s := t.services[name]; s.pod == nil {
			s.pod = t.networkOwner(s).pod
			s.pod.members = append(s.pod.members, s)
			if s.GetScale() != s.pod.replicas() || s.triggers != nil || s.pod.owner().triggers != nil {
				t.refuse(s.where+".network_mode", "it becomes a container in the pod of %s, so both have to be services with the same number of replicas", s.pod.owner().Name)
			}
		}
	}
	for _, p := range t.pods {
		p.kind = t.kindOf(p)
	}
}

// networkOwner follows network_mode to the service that has a network of its own.
func (t *translator) networkOwner(s *service) *service {
	owner := s
	for range len(t.services) {
		next, refers := t.referredTo(owner.NetworkMode)
		if !refers {
			return owner
		} else if next == nil {
			t.refuse(owner.where+".network_mode", "%s is not in this project: only its services can share a network", owner.NetworkMode)
			return owner
		}
		owner = next
	}
	t.refuse(s.where+".network_mode", "the services refer to one another: give one of them a network of its own")
	return s
}

// referredTo returns the service that a value like service:NAME or container:NAME means, nil if there is none.
func (t *translator) referredTo(value string) (s *service, refers bool) {
	if name, ok := strings.CutPrefix(value, types.ServicePrefix); ok {
		return t.services[name], true
	}
	name, refers := strings.CutPrefix(value, types.ContainerPrefix)
	for _, other := range sorted(t.services) {
		if refers && t.containerName(t.services[other]) == name {
			return t.services[other], true
		}
	}
	return nil, refers
}

// containerName is Docker's name for the service's first container.
func (t *translator) containerName(s *service) string {
	return cmp.Or(s.ContainerName, t.Name+"-"+s.Name+"-1")
}

// kindOf tells one-shot services from servers. Many files leave out restart for both, so that proves nothing.
func (t *translator) kindOf(p *pod) string {
	s := p.owner()
	if s.triggers != nil {
		return "CronJob"
	}
	var conditions []string
	for _, other := range t.services {
		if d, ok := other.DependsOn[s.Name]; ok {
			conditions = append(conditions, d.Condition)
		}
	}
	policy, _ := s.restart()
	serves := len(s.Ports)+len(s.Expose)+len(conditions) > 0 || s.HealthCheck != nil
	isJob := slices.Contains(conditions, types.ServiceConditionCompletedSuccessfully) || policy == types.RestartPolicyNo && !serves ||
		s.Deploy != nil && strings.HasSuffix(s.Deploy.Mode, "-job")
	if isJob && len(p.members) == 1 && p.replicas() > 0 {
		return "Job"
	}
	return "Deployment"
}

// restart returns the policy in the words of the attribute restart, "" if there is none, and the limit of on-failure.
func (s *service) restart() (policy string, attempts int) {
	policy, limit, _ := strings.Cut(s.Restart, ":")
	attempts, _ = strconv.Atoi(limit)
	if s.Deploy != nil && s.Deploy.RestartPolicy != nil {
		r := s.Deploy.RestartPolicy
		if policy, attempts = cmp.Or(r.Condition, "any"), 0; r.MaxAttempts != nil {
			attempts = int(min(*r.MaxAttempts, 1<<30))
		}
	}
	return cmp.Or(map[string]string{"none": types.RestartPolicyNo, "false": types.RestartPolicyNo, "any": types.RestartPolicyAlways}[policy], policy), attempts
}

// setRestart is for containers of a Deployment. Without a policy, Docker would leave a crashed server down.
func (t *translator) setRestart(s *service) {
	switch policy, attempts := s.restart(); {
	case !slices.Contains([]string{"", types.RestartPolicyNo, types.RestartPolicyOnFailure, types.RestartPolicyAlways, types.RestartPolicyUnlessStopped}, policy):
		t.refuse(s.where+".restart", "%q is no policy: use no, always, on-failure or unless-stopped", policy)
	case s.pod.kind != "Deployment" || s.parent != nil:
	case policy == types.RestartPolicyNo:
		s.options.Restart = containeroptions.Never
	case policy == types.RestartPolicyOnFailure || policy == "":
		s.options.Restart, s.options.MaxRestarts = containeroptions.OnFailure, attempts
	}
}

// dependenciesOf has to know the names of Jobs, and so adds them. The library has ruled out cycles.
func (t *translator) dependenciesOf(s *service) (list []containeroptions.Dependency) {
	for _, name := range sorted(s.DependsOn) {
		d, other := s.DependsOn[name], t.services[name]
		if other == nil || other.GetScale() == 0 || other.pod == s.pod && s.parent != nil {
			continue // an optional one in another profile; or one that only starts after this hook
		}
		where := s.where + ".depends_on." + name
		if !d.Required {
			t.warn(where+".required", "has no effect while the service is in an active profile: it is awaited")
		}
		if d.Restart {
			s.inputs = append(s.inputs, t.fingerprint(other))
		}
		entry := containeroptions.Dependency{App: other.pod.name, Condition: containeroptions.Started}
		switch {
		case other.pod.kind == "CronJob":
			t.refuse(where, "a job cannot be awaited: make it a service, and wait for service_completed_successfully")
		case other.pod.kind == "Job" && d.Condition != types.ServiceConditionHealthy:
			t.addWorkload(other.pod)
			list = append(list, containeroptions.Dependency{Job: other.pod.workload})
			continue
		case d.Condition == types.ServiceConditionHealthy:
			entry.Condition = containeroptions.Healthy
		case d.Condition == types.ServiceConditionCompletedSuccessfully:
			entry.Condition = containeroptions.Completed
		}
		if other != other.pod.owner() {
			entry.Container = other.container
		}
		list = append(list, entry)
	}
	return list
}
