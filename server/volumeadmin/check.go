package volumeadmin

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/health"
	"skiff/internal/protocol/volumeapi"
)

// blocking are the problems with which a pod has no data, or the wrong data.
var blocking = []string{"VolumeDiskMissing", "VolumeOverSize", "VolumeDisplaced", "VolumeMissing", "VolumeUnreachable", "VolumeTransferPending"}

// Check returns the problems of the report for the problem engine.
func (s *Server) Check(ctx context.Context) (health.Result, error) {
	report, err := s.report(ctx)
	if err != nil {
		return health.Result{}, err
	}
	r := health.Result{
		Summary: health.Summary{Backups: report.Backups}, Period: 5 * time.Minute,
		// Nodes decide how many volumes they report.
		Pause: time.Duration(5*report.nodes+min(len(report.Volumes), 600)) * 50 * time.Millisecond,
	}
	for _, v := range report.Volumes {
		if v.State == Deleted {
			r.Summary.TrashedVolumes++
			r.Summary.TrashBytes += v.Bytes
		} else {
			r.Period = 25 * time.Second
		}
	}
	for _, found := range report.Problems {
		p := health.Warning.Problem(found.Name, strings.TrimSuffix(found.What, ": "+found.Quote), found.Do).Quoting(found.Quote)
		if p.Expected = found.Passing; slices.Contains(blocking, p.Name) {
			p.Severity = health.Critical
		}
		if found.Node != "" {
			p.Subject, p.Objects = health.Node(found.Node), []health.Object{health.Node(found.Node)}
		}
		if namespace, name, ok := strings.Cut(found.Claim, "/"); ok {
			p.Subject = health.Core("PersistentVolumeClaim", namespace, name)
		}
		r.Problems = append(r.Problems, p)
	}
	return r, nil
}

// ofNodes are the names that nodes give to their problems. Earlier versions give none.
var ofNodes = []string{"VolumeDiskMissing", "VolumeOverSize", "VolumeCopyUnused", "TrashFillsDisk", "TrashOverShare", "TrashFailing"}

// fromNode returns a problem that a node has reported. It can only be about one of that node's claims.
func (o objects) fromNode(n *corev1.Node, p volumeapi.Problem) volumeapi.Problem {
	out := volumeapi.Problem{Name: "VolumeDiskProblem", Node: n.Name, What: "node " + n.Name + ": " + oneLine(p.What), Do: oneLine(p.Do)}
	if slices.Contains(ofNodes, p.Name) {
		out.Name = p.Name
	}
	if c := o.claims[p.Claim]; c != nil && o.after[c.Spec.VolumeName] != nil && volumeapi.HostnameOf(o.after[c.Spec.VolumeName]) == volumeapi.Hostname(n) {
		out.Claim = p.Claim
	}
	return out
}
