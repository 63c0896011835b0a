package translate

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"skiff/internal/protocol/containeroptions"
)

// addContainers translates the members of a pod, and their hooks.
func (t *translator) addContainers(p *pod) {
	t.onNode = t.onNode || t.onHostNetwork(p)
	for _, s := range p.members {
		t.readLabels(s)
		if s.Deploy != nil && strings.HasPrefix(s.Deploy.Mode, "global") {
			t.warn(s.where+".deploy.mode", "one copy runs, as with docker compose")
		}
		for i, h := range s.PreStart {
			hook := &service{where: fmt.Sprintf("%s.pre_start[%d]", s.where, i), container: fmt.Sprintf("%s-pre-%d", s.container, i+1), parent: s, pod: p}
			hook.Name, hook.ContainerSpec, hook.DependsOn = s.Name, h.ContainerSpec, s.DependsOn
			hook.Image = cmp.Or(hook.Image, t.imageOf(s))
			if !h.PerReplica && p.replicas() > 1 {
				t.warn(hook.where, "runs for each replica")
			}
			p.hooks, p.initContainers = append(p.hooks, hook), append(p.initContainers, t.container(hook))
		}
		p.containers = append(p.containers, t.container(s))
	}
}

func (t *translator) container(s *service) object {
	t.setRestart(s)
	if signal := strings.ToUpper(s.StopSignal); signal != "" {
		s.options.StopSignal = signalName(signal)
	}
	vars := t.variablesOf(s)
	t.addGPUs(s, vars)
	command, args := t.commandOf(s, vars)
	o := slices.Concat(
		object{"name", s.container, "image", t.imageOf(s), "imagePullPolicy", t.pullPolicy(s), "command", command, "args", args},
		object{"workingDir", s.WorkingDir, "stdin", s.StdinOpen, "tty", s.Tty},
		t.environment(s, vars), object{"ports", t.portsOf(s), "resources", t.resources(s)}, t.probes(s),
		object{"lifecycle", object{"postStart", hookOf(s.PostStart), "preStop", hookOf(s.PreStop)}},
		object{"securityContext", t.security(s), "volumeMounts", t.mountsOf(s)},
	)
	s.filesHash = hash(fmt.Sprintf("%q", s.inputs))
	return o
}

func (t *translator) imageOf(s *service) string { return cmp.Or(s.Image, t.Name+"-"+s.Name) }

// pullPolicy is always set, because Kubernetes would download the tag latest at each start.
func (t *translator) pullPolicy(s *service) string {
	switch s.PullPolicy {
	case "", types.PullPolicyMissing, types.PullPolicyIfNotPresent:
		return "IfNotPresent"
	case types.PullPolicyNever, types.PullPolicyBuild:
		return "Never"
	case types.PullPolicyAlways:
	default:
		t.warn(s.where+".pull_policy", "the image is pulled at each start")
	}
	return "Always"
}

// commandOf leaves secrets out of the command line: Kubernetes puts them there from variables.
func (t *translator) commandOf(s *service, vars *variables) (command, args []string) {
	command, args = s.Entrypoint, s.Command
	if command != nil && strings.Join(command, "") == "" { // Kubernetes would use the image's
		if command, args = args, nil; len(command) == 0 {
			t.refuse(s.where+".entrypoint", "an empty one needs a command: add that of the image")
		}
	}
	hide := func(word string) string { return vars.hideSecrets(escape(word)) }
	return mapped(command, hide), mapped(args, hide)
}

func mapped[T, U any](list []T, change func(T) U) (out []U) {
	for _, item := range list {
		out = append(out, change(item))
	}
	return out
}

// escape keeps Kubernetes from replacing $(NAME) and $$.
func escape(s string) string {
	var b strings.Builder
	for i := range len(s) {
		if b.WriteByte(s[i]); strings.HasPrefix(s[i:], "$$") || strings.HasPrefix(s[i:], "$(") {
			b.WriteByte('$')
		}
	}
	return b.String()
}

// probes has no liveness probe, because Docker does not restart the unhealthy.
func (t *translator) probes(s *service) object {
	h := cmp.Or(s.HealthCheck, &types.HealthCheckConfig{})
	command := []string{containeroptions.ImageHealthCheck}
	switch {
	case s.parent != nil || h.Disable || len(h.Test) > 0 && h.Test[0] == "NONE":
		return nil
	case len(h.Test) == 0 && s.HealthCheck == nil && !t.isAwaitedHealthy(s):
		return nil
	case len(h.Test) == 1:
		t.refuse(s.where+".healthcheck.test", "add a command")
	case len(h.Test) > 0 && h.Test[0] == "CMD":
		command = mapped(h.Test[1:], escape)
	case len(h.Test) > 0:
		command = append([]string{"/bin/sh", "-c"}, mapped(h.Test[1:], escape)...)
	}
	if t.hasSecret(strings.Join(h.Test, " ")) {
		t.warn(s.where+".healthcheck.test", "has a secret, which those who can read the pod will see: let a shell read it from a variable, as $$NAME")
	}
	var exec any = object{"command", command}
	if len(h.Test) == 0 {
		exec = noted{"Skiff runs the HEALTHCHECK of the image.", exec}
	}
	period, early, timeout := cmp.Or(seconds(h.Interval, 0), 30), cmp.Or(seconds(h.StartInterval, 0), 5), cmp.Or(seconds(h.Timeout, 0), 30)
	retries := min(*cmp.Or(h.Retries, new(uint64(0))), math.MaxInt32)
	o := object{"readinessProbe", object{"exec", exec, "periodSeconds", period, "timeoutSeconds", timeout, "failureThreshold", retries}}
	if seconds(h.StartPeriod, 0) > 0 && early < period {
		o = append(o, "startupProbe", noted{
			"Checks more often until the first success, and never gives up.",
			object{"exec", exec, "periodSeconds", early, "timeoutSeconds", timeout, "failureThreshold", math.MaxInt32},
		})
	}
	return o
}

func (t *translator) isAwaitedHealthy(s *service) bool {
	for _, other := range t.services {
		if other.DependsOn[s.Name].Condition == types.ServiceConditionHealthy {
			return true
		}
	}
	return false
}

// hookOf needs a shell in the image for anything but a single command.
func hookOf(hooks []types.ServiceHook) object {
	quote := func(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
	if len(hooks) == 0 {
		return nil
	} else if h := hooks[0]; len(hooks) == 1 && h.WorkingDir == "" && len(h.Environment) == 0 {
		return object{"exec", object{"command", []string(h.Command)}}
	}
	script := mapped(hooks, func(h types.ServiceHook) string {
		words := slices.Concat([]string{"env"}, h.Environment.ToMapping().Values(), h.Command)
		return "(cd " + quote(path.Clean(h.WorkingDir)) + " && " + strings.Join(mapped(words, quote), " ") + ")"
	})
	return object{"exec", object{"command", []string{"/bin/sh", "-c", strings.Join(script, " && ")}}}
}
