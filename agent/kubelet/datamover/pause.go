package datamover

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/host/freezer"
	"skiff/internal/protocol/backupjob"
)

// pause is the time in which the pods of a volume stand still for the last pass of a backup. The program freezes and
// thaws them, so that this does not depend on Skiff's process, and they are thawed here in case the program is killed.
type pause struct {
	*Server
	job        backupjob.Job
	path, name string

	// hooked are the pods whose post hook is due.
	hooked []types.UID
	// pods and cgroups are those that are frozen until the deadline, or until over is closed.
	pods     []types.UID
	cgroups  []freezer.Cgroup
	deadline time.Time
	over     chan struct{}
}

func answer(q backupjob.Quiesced, err error) backupjob.Quiesced {
	if err != nil {
		q.Error = err.Error()
	}
	return q
}

func (p *pause) answer(ctx context.Context, request string) backupjob.Quiesced {
	if request == backupjob.Quiesce {
		return answer(p.quiesce(ctx))
	}
	return answer(backupjob.Quiesced{}, p.resume(context.WithoutCancel(ctx)))
}

func (p *pause) quiesce(ctx context.Context) (q backupjob.Quiesced, err error) {
	if err := p.begin(ctx); err != nil {
		return q, err
	}
	if p.job.Hooks {
		ctx, cancel := context.WithTimeout(ctx, maxHookTime)
		defer cancel()
		for _, pod := range p.pods {
			p.hooked = append(p.hooked, pod)
			ran, err := p.runHook(ctx, pod, "pre")
			if q.Hooks = q.Hooks || ran; err != nil {
				return q, err
			}
		}
	}
	for _, pod := range p.pods {
		// If there is none, the program cannot freeze it, and says so.
		cgroup, _ := p.Pods.Cgroup(pod)
		p.cgroups = append(p.cgroups, cmp.Or(cgroup, "/sys/fs/cgroup/freezer/missing"))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deadline, q.Cgroups = time.Now().Add(p.job.MaxFreeze+time.Minute), p.cgroups
	return q, nil
}

// begin waits until no other job has paused the same pods. The first to end would thaw them for both.
func (p *pause) begin(ctx context.Context) error {
	for {
		p.mu.Lock()
		p.pods = p.Pods.Users(p.path, p.name)
		i := slices.IndexFunc(p.pauses, func(other *pause) bool {
			return slices.ContainsFunc(p.pods, func(pod types.UID) bool { return slices.Contains(other.pods, pod) })
		})
		if i < 0 {
			p.over, p.pauses = make(chan struct{}), append(p.pauses, p)
			p.mu.Unlock()
			return nil
		}
		over := p.pauses[i].over
		p.mu.Unlock()
		select {
		case <-over:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// resume does nothing unless the pause has begun and not ended.
func (p *pause) resume(ctx context.Context) (err error) {
	for _, cgroup := range p.cgroups {
		cgroup.Thaw()
	}
	ctx, cancel := context.WithTimeout(ctx, maxHookTime)
	defer cancel()
	for _, pod := range p.hooked {
		_, failed := p.runHook(ctx, pod, "post")
		err = cmp.Or(err, failed)
	}
	p.cgroups, p.hooked = nil, nil
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.pauses, p); i >= 0 {
		p.pauses = slices.Delete(p.pauses, i, i+1)
		close(p.over)
		maps.DeleteFunc(p.resumed, func(_ types.UID, at time.Time) bool { return time.Since(at) > time.Minute })
		for _, pod := range p.pods {
			p.resumed[pod] = time.Now()
		}
	}
	return err
}

// AwaitResume returns when a container of a pod may start with the volume at path. A pause only freezes the pods that it began with.
func (s *Server) AwaitResume(pod types.UID, path string) {
	s.mu.Lock()
	pauses := slices.Clone(s.pauses)
	s.mu.Unlock()
	for _, p := range pauses {
		if p.path == path && p.job.MaxFreeze > 0 && !slices.Contains(p.pods, pod) {
			<-p.over
		}
	}
}

// WasFrozen reports whether a pod may have been frozen at some time since then. Its probes cannot succeed meanwhile.
func (s *Server) WasFrozen(pod types.UID, since time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.resumed[pod].After(since) || slices.ContainsFunc(s.pauses, func(p *pause) bool {
		return p.deadline.After(since) && slices.Contains(p.pods, pod)
	})
}
