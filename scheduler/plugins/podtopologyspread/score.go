package podtopologyspread

import (
	"context"
	"math"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/scheduler/framework"
)

const scoreKey = name + "/score"

// ignored marks a node that lacks a topology key. Other nodes never have a negative score.
const ignored = -1

// preScoreState describes how the pods that match soft constraints are currently spread.
type preScoreState struct {
	constraints []constraint
	// own means that the constraints are the pod's own, which apply only to nodes with all topology
	// keys. The defaults apply to other nodes too, so that pods are spread over nodes in a cluster
	// without zones.
	own bool
	*softSpread
	// weights compensates for different numbers of domains.
	weights []float64
}

// softSpread is the part of preScoreState that the next pod can reuse.
type softSpread struct {
	// spread is empty for the hostname key. Its domains are single nodes, so only the feasible ones are
	// counted.
	spread spread
	// nodes caches what Score has found out about nodes.
	nodes map[*framework.NodeInfo][]nodeDomain
}

// nodeDomain is a node's domain for one constraint.
type nodeDomain struct {
	value   string
	labeled bool
	// pods is the number of matching pods on the node. It is set only for the hostname key.
	pods int
}

// domainsOf returns the node's domain for each constraint, or nothing if the node is ignored.
func (p *preScoreState) domainsOf(pod *corev1.Pod, node *framework.NodeInfo) []nodeDomain {
	list, ok := p.nodes[node]
	if ok || p.own && !hasKeys(node.Node, p.constraints) {
		return list
	}
	list = make([]nodeDomain, len(p.constraints))
	for i := range list {
		c, d := &p.constraints[i], &list[i]
		if d.value, d.labeled = node.Node.Labels[c.key]; d.labeled && c.key == corev1.LabelHostname {
			d.pods = c.countPods(pod, node)
		}
	}
	p.nodes[node] = list
	return list
}

// PreScore counts the pods in each domain. It skips the plugin for a pod
// without soft constraints.
func (p Plugin) PreScore(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot, nodes []*framework.NodeInfo) *framework.Status {
	constraints, own, err := p.constraints(pod, corev1.ScheduleAnyway)
	if err != nil {
		return framework.AsStatus(err)
	}
	if len(constraints) == 0 {
		return framework.NewStatus(framework.Skip)
	}
	s := &preScoreState{constraints: constraints, own: own}
	s.softSpread = p.soft.Get(newSpreadKey(pod.Pod, constraints, own), snapshot.Nodes, func(sum *softSpread, node *framework.NodeInfo, by int) {
		delete(sum.nodes, node)
		counted := len(node.Pods) > 0 && (!own || hasKeys(node.Node, constraints))
		sum.spread.add(constraints, func(c *constraint) bool {
			return counted && c.key != corev1.LabelHostname && metav1.HasLabel(node.Node.ObjectMeta, c.key)
		}, pod, node, by)
	})
	if s.nodes == nil {
		s.nodes = make(map[*framework.NodeInfo][]nodeDomain, len(nodes))
	}
	for i := range constraints {
		s.weights = append(s.weights, math.Log(float64(s.countDomains(i, pod.Pod, nodes)+2)))
	}
	state.Write(scoreKey, s)
	return nil
}

// countDomains returns the number of one constraint's domains among the nodes. Nodes without the
// label form one domain.
func (p *preScoreState) countDomains(i int, pod *corev1.Pod, nodes []*framework.NodeInfo) int {
	hosts, values := 0, map[string]bool{}
	for _, node := range nodes {
		switch list := p.domainsOf(pod, node); {
		case list == nil:
		case p.constraints[i].key == corev1.LabelHostname:
			hosts++
		case !values[list[i].value]:
			values[list[i].value] = true
		}
	}
	return hosts + len(values)
}

// Score returns a higher value for domains with more pods. NormalizeScore reverses the order.
func (Plugin) Score(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	s := framework.Read[*preScoreState](state, scoreKey)
	list := s.domainsOf(pod.Pod, node)
	if list == nil {
		return ignored, nil
	}
	var score float64
	for i, d := range list {
		if !d.labeled {
			continue
		}
		c, pods := &s.constraints[i], d.pods
		if c.key != corev1.LabelHostname {
			pods = s.spread[i][d.value].pods
		}
		// A larger maxSkew makes differences in the number of pods less significant.
		score += float64(pods)*s.weights[i] + float64(c.maxSkew-1)
	}
	return int64(math.Round(score)), nil
}

// NormalizeScore implements framework.NormalizeScorePlugin. The domains with the fewest pods get
// the highest score.
func (Plugin) NormalizeScore(_ context.Context, _ *framework.CycleState, _ *framework.PodInfo, scores []int64) *framework.Status {
	least, most := int64(math.MaxInt64), int64(0)
	for _, score := range scores {
		if score != ignored {
			least, most = min(least, score), max(most, score)
		}
	}
	for i, score := range scores {
		switch {
		case score == ignored:
			scores[i] = 0
		case most == 0:
			scores[i] = framework.MaxScore
		default:
			scores[i] = framework.MaxScore * (most + least - score) / most
		}
	}
	return nil
}
