package status

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"skiff/internal/files/datadir"
)

// podPage is the number of pods that are read at once, so that large clusters need little memory.
const podPage = 500

// patience is how long a pod may take to start or to end before that is a problem.
const patience = 2 * time.Minute

// pods reports pods that should run and do not: of the whole cluster on a server, and of its own node
// on an agent. Pods of the same controller that have the same problem are reported once.
func pods(ctx context.Context, o *Options, r *Report) []Problem {
	options := metav1.ListOptions{Limit: podPage}
	if r.Role == datadir.Agent {
		options.FieldSelector = fields.OneTermEqualSelector("spec.nodeName", r.Node).String()
	}
	found := podProblems{server: r.Role != datadir.Agent}
	for {
		page, err := o.Client.CoreV1().Pods("").List(ctx, options)
		if err != nil {
			return unknown("pods", err)
		}
		for i := range page.Items {
			p := &page.Items[i]
			if p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed {
				continue
			}
			r.Cluster.Pods++
			if why := podProblem(p, o.Now); why != "" {
				found.add(p, why)
			}
		}
		if options.Continue = page.Continue; options.Continue == "" {
			return found.list()
		}
	}
}

// podProblems collects the problems of pods.
type podProblems struct {
	// server is set if kubectl works on this box.
	server bool
	groups []podGroup
}

// podGroup has pods of one controller, or a single pod, with the same problem.
type podGroup struct {
	owner string
	why   string
	first *corev1.Pod
	count int
}

func (s *podProblems) add(p *corev1.Pod, why string) {
	owner := p.Namespace + "/" + p.Name
	if c := metav1.GetControllerOfNoCopy(p); c != nil {
		owner = p.Namespace + "/" + string(c.UID)
	}
	i := slices.IndexFunc(s.groups, func(g podGroup) bool { return g.owner == owner && g.why == why })
	if i < 0 {
		s.groups = append(s.groups, podGroup{owner: owner, why: why, first: p})
		i = len(s.groups) - 1
	}
	s.groups[i].count++
}

func (s *podProblems) list() (list []Problem) {
	for _, g := range s.groups {
		more := ""
		if g.count > 1 {
			more = fmt.Sprintf(" and %d more", g.count-1)
		}
		do := fmt.Sprintf("skiff kubectl describe pod -n %s %s", g.first.Namespace, g.first.Name)
		if strings.HasPrefix(g.why, noImage) {
			do += fmt.Sprintf("; if no registry has it, run on node %s: skiff images import FILE", g.first.Spec.NodeName)
			if pullsAlways(g.first) {
				do += ", and set imagePullPolicy to IfNotPresent"
			}
		}
		if g.why == crashing {
			do = fmt.Sprintf("skiff kubectl logs -p -n %s %s", g.first.Namespace, g.first.Name)
		}
		if !s.server {
			do = "on a server: " + do
		}
		list = append(list, Problem{fmt.Sprintf("pod %s/%s%s: %s", g.first.Namespace, g.first.Name, more, g.why), do})
	}
	return list
}

func pullsAlways(p *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c corev1.Container) bool { return c.ImagePullPolicy == corev1.PullAlways })
}

// shorten limits a text to about one line of a terminal. Errors begin with what failed, and end with
// the cause.
func shorten(text string) string {
	const most, begin = 100, 40
	if runes := []rune(text); len(runes) > most {
		return string(runes[:begin]) + "…" + string(runes[len(runes)-most+begin+1:])
	}
	return text
}

const (
	crashing = "its container keeps crashing"
	noImage  = "cannot pull "
)

// pullProblem returns why an image cannot be pulled: the cause is at the end of a long chain of errors,
// before the advice.
func pullProblem(image, message string) string {
	chain, _, _ := strings.Cut(firstLine(message), "; ")
	parts := strings.Split(chain, ": ")
	return noImage + image + ": " + shorten(strings.Join(parts[max(0, len(parts)-2):], ": "))
}

// podProblem returns why a pod does not run, "" if it does, or if it may still be starting.
func podProblem(p *corev1.Pod, now time.Time) string {
	if p.DeletionTimestamp != nil {
		// The timestamp is when the grace period ends.
		if now.Sub(p.DeletionTimestamp.Time) > patience {
			return "it is stuck in Terminating"
		}
		return ""
	}
	for _, list := range [][]corev1.ContainerStatus{p.Status.InitContainerStatuses, p.Status.ContainerStatuses} {
		for i := range list {
			w := list[i].State.Waiting
			switch {
			case w == nil || w.Reason == "" || w.Reason == "ContainerCreating" || w.Reason == "PodInitializing":
			case w.Reason == "CrashLoopBackOff":
				return crashing
			case w.Reason == "ErrImagePull" || w.Reason == "ImagePullBackOff":
				return pullProblem(list[i].Image, w.Message)
			default: // ErrImageNeverPull, CreateContainerConfigError, ...
				return shorten(w.Reason + ": " + firstLine(w.Message))
			}
		}
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse && c.Reason == corev1.PodReasonUnschedulable {
			return schedulingProblem(c.Message)
		}
		if problem := resizeProblem(&c, now); problem != "" {
			return problem
		}
		if c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonSchedulingGated {
			return "" // somebody wants it to wait
		}
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue && now.Sub(c.LastTransitionTime.Time) > patience {
			return "it is not ready"
		}
	}
	return ""
}

// schedulingProblem returns the reasons in the scheduler's message, without the count of nodes before them, and without
// what it says about preemption.
func schedulingProblem(message string) string {
	message, _, _ = strings.Cut(firstLine(message), " preemption: ")
	if _, reasons, ok := strings.Cut(message, " nodes are available: "); ok {
		message = reasons
	}
	return shorten("no node can run it: " + message)
}

// resizeProblem returns why a resize does not complete, "" if the condition does not say that.
func resizeProblem(c *corev1.PodCondition, now time.Time) string {
	waits := c.Type == corev1.PodResizePending || c.Type == corev1.PodResizeInProgress && c.Reason != ""
	if waits && (c.Reason == corev1.PodReasonInfeasible || now.Sub(c.LastTransitionTime.Time) > patience) {
		return shorten("its resize has not completed: " + firstLine(c.Message))
	}
	return ""
}
