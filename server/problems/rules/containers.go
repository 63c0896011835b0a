package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/podoptions"
	"skiff/internal/kube/volumes"
	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/volumedata"
)

const (
	// recovery is how long a container has to run after a crash until its problem is over.
	recovery = time.Minute
	// startOfDependencies is how long a container may wait for others.
	startOfDependencies = 5 * time.Minute
	// stable is the time after which the kubelet forgets earlier crashes.
	stable = 10 * time.Minute
)

// containers finds those that cannot start, or do not keep running.
func containers(c *Cluster) {
	for p := range c.undiagnosed {
		for _, list := range [][]corev1.ContainerStatus{p.Status.InitContainerStatuses, p.Status.ContainerStatuses} {
			for i := 0; i < len(list) && !p.diagnosed; i++ {
				if problem, found := checkContainer(c, p, &list[i]); found {
					c.reportPod(p, p.condition(corev1.PodReady).LastTransitionTime, problem)
				}
			}
		}
	}
}

var missingConfig = pattern(`^((?:secret|configmap) "[\w.-]+" not found|couldn't find key [\w.-]+ in \w+ [\w./-]+)$`)

func checkContainer(c *Cluster, p *pod, s *corev1.ContainerStatus) (health.Problem, bool) {
	waiting, last := ptr.Deref(s.State.Waiting, corev1.ContainerStateWaiting{}), cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
	if end := s.State.Terminated; end != nil && end.Reason != nodeutil.ReasonNodeShutdown && podoptions.StaysEnded(podoptions.Of(p.Pod, s.Name), end.ExitCode, int(s.RestartCount)) {
		return endedProblem(p, s.Name, end.ExitCode), true
	}
	switch waiting.Reason {
	case podoptions.ReasonWaiting:
		advice := "find out why that does not happen: skiff kubectl get pods,jobs -n " + p.Namespace
		return warning.Problem("WaitingForDependency", ": container "+s.Name+" "+cmp.Or(firstMatch(awaited, waiting.Message), "waits for another one"), advice),
			c.olderThan(startOfDependencies, p.condition(corev1.PodReady).LastTransitionTime)
	case "", "ContainerCreating", "PodInitializing", "RestartingAllContainers", "ContainerStatusUnknown", nodeutil.ReasonNodeShutdown:
		// Between two crashes, a container runs for a while.
		if !workload.Crashed(last) && !p.endsInVain(s.Name, last) || c.olderThan(recovery, last.FinishedAt) ||
			last.Reason != "OOMKilled" && (s.RestartCount < 2 || last.Reason != "StartError" && last.FinishedAt.Sub(last.StartedAt.Time) > stable) {
			return health.Problem{}, false
		}
	case "CrashLoopBackOff":
	case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "RegistryUnavailable":
		return imageProblem(c, p, p.container(s.Name)).Quoting(waiting.Message), true
	default:
		return startProblem(p, asName(s.Name), waiting.Message), true
	}
	return crashProblem(c, p, p.container(s.Name), ptr.Deref(last, corev1.ContainerStateTerminated{}))
}

var awaited = pattern(`^(waits until [a-z0-9 -]{1,100})$`)

func endedProblem(p *pod, container string, code int32) health.Problem {
	text := fmt.Sprintf(": container %s has ended with code %d, and its restart policy leaves it so", container, code)
	if code == 0 {
		return warning.Problem("ContainerEnded", text, `in its Compose file, set restart to always, or to "no" if it is meant to end`)
	}
	return critical.Problem("ContainerEnded", text, fmt.Sprintf("see skiff kubectl logs -n %s %s -c %s; deleting the pod starts it again", p.Namespace, p.Name, container))
}

// endsInVain reports whether a container has completed although it is meant to keep running.
func (p *pod) endsInVain(name string, last *corev1.ContainerStateTerminated) bool {
	return last != nil && last.Reason == "Completed" && p.Spec.RestartPolicy == corev1.RestartPolicyAlways &&
		slices.ContainsFunc(p.Spec.Containers, func(c corev1.Container) bool { return c.Name == name })
}

func (p *pod) container(name string) corev1.Container {
	return first(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c corev1.Container) bool { return c.Name == name })
}

// Somebody may have put a password into the name of an image.
var plainImage = pattern(`^([\w.:/-]+(?:@sha\d+:\w+)?)$`)

func imageProblem(c *Cluster, p *pod, spec corev1.Container) health.Problem {
	advice := fmt.Sprintf("check its name and the credentials for its registry; if no registry has it, run on node %s: skiff images import FILE", p.Spec.NodeName)
	if spec.ImagePullPolicy == corev1.PullAlways {
		advice += ", and set imagePullPolicy to IfNotPresent"
	}
	if node := formerNode(c, p); node != "" {
		advice += fmt.Sprintf("; if node %s had it, this makes the file: skiff backup images %[1]s > FILE", node)
	}
	return critical.Problem("ImagePullFailing", " cannot get the image "+cmp.Or(firstMatch(plainImage, spec.Image), "of container "+spec.Name), advice)
}

// formerNode returns the node from which a volume of the pod has come, or "".
func formerNode(c *Cluster, p *pod) string {
	for name := range volumes.Claims(p.Pod) {
		claim := cmp.Or(get(c.Claims, p.Namespace, name), &corev1.PersistentVolumeClaim{})
		if pv := get(c.Volumes, "", claim.Spec.VolumeName); pv != nil {
			if former := volumedata.StatusOf(pv).Former; len(former) > 0 {
				return former[len(former)-1]
			}
		}
	}
	return ""
}

func startProblem(p *pod, container, message string) health.Problem {
	if what := firstMatch(missingConfig, message); what != "" {
		return critical.Problem("ConfigMissing", " cannot start: "+what, "create it, or correct its name in the pod")
	}
	advice := "check its command and its securityContext: " + describe(p.ref)
	switch {
	case strings.Contains(message, "no space left on device"):
		advice = "free some space on node " + p.Spec.NodeName + ", in /run or on its disk"
	case strings.Contains(message, "no room for its configuration"):
		advice = "move large variables into files, or delete pods that are no longer needed"
	}
	return critical.Problem("ContainerCannotStart", ": container "+container+" cannot be started", advice).Quoting(message)
}

func crashProblem(c *Cluster, p *pod, spec corev1.Container, last corev1.ContainerStateTerminated) (health.Problem, bool) {
	container, logs := ": container "+spec.Name, fmt.Sprintf("skiff kubectl logs -p -n %s %s -c %s", p.Namespace, p.Name, spec.Name)
	switch limit := spec.Resources.Limits.Memory(); {
	case last.Reason == "OOMKilled" && limit.IsZero():
		return critical.Problem("OutOfMemory", container+" was killed because its pod or node "+p.Spec.NodeName+" ran out of memory", "give the pods there memory requests and limits, or move some elsewhere"), true
	case last.Reason == "OOMKilled":
		return critical.Problem("OutOfMemory", fmt.Sprintf("%s was killed for exceeding its memory limit of %s", container, new(limit.DeepCopy())), "raise resources.limits.memory, or make it use less"), true
	case last.Reason == "StartError":
		return startProblem(p, spec.Name, last.Message), true
	case p.workload.APIVersion == "batch/v1":
		return health.Problem{}, false // the job's problem outlasts its pods
	}
	if (spec.LivenessProbe != nil || spec.StartupProbe != nil) && (last.ExitCode == 0 || last.ExitCode == 137 || last.ExitCode == 143) {
		if e := c.Warning(p); strings.HasPrefix(e.Message, "Liveness probe") || strings.HasPrefix(e.Message, "Startup probe") {
			return critical.Problem("LivenessProbeFailing", container+" keeps being restarted, because its liveness or startup probe fails", "correct the probe, or give it more time; see "+logs).Quoting(e.Message), true
		}
	}
	if last.ExitCode == 0 {
		logs = "a program that is meant to end belongs in a Job; see " + logs
	}
	return critical.Problem("ContainerCrashing", fmt.Sprintf("%s keeps exiting with code %d", container, last.ExitCode), logs).Quoting(last.Message), true
}
