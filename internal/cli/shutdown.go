package cli

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/nodeshutdown"
	"skiff/internal/host/initsystem"
	"skiff/runtime/instance"
)

const (
	flagShutdownGrace      = "shutdown-grace-period"
	flagShutdownCritical   = "shutdown-grace-period-critical-pods"
	flagShutdownByPriority = "shutdown-grace-period-by-pod-priority"
)

func shutdownFlags() []cli.Flag {
	return []cli.Flag{
		stringFlag(flagShutdownGrace, "45s", "how long pods may delay a shutdown or reboot of the box; 0 turns graceful node shutdown off"),
		stringFlag(flagShutdownCritical, "", "the part of that time for critical pods, which stop last; default: a third"),
		listFlag(flagShutdownByPriority, "instead of these two, the time for the pods from a priority on, PRIORITY=DURATION"),
	}
}

func (p *parser) shutdownPeriods() nodeshutdown.Periods {
	periods := nodeshutdown.Periods{}
	for _, s := range p.list(flagShutdownByPriority) {
		from, text, _ := strings.Cut(s, "=")
		priority, priorityErr := strconv.ParseInt(from, 10, 32)
		period, err := time.ParseDuration(text)
		if priorityErr != nil || err != nil || period < 0 {
			p.badf(flagShutdownByPriority, "invalid value %q; use one like 1000=30s", s)
		}
		periods[int32(priority)] = period
	}
	if len(periods) > 0 {
		if p.IsSet(flagShutdownGrace) || p.IsSet(flagShutdownCritical) {
			p.badf(flagShutdownByPriority, "cannot be combined with --%s or --%s", flagShutdownGrace, flagShutdownCritical)
		}
		return periods
	}
	total := p.pause(flagShutdownGrace)
	critical := total / 3
	if p.String(flagShutdownCritical) != "" {
		critical = p.pause(flagShutdownCritical)
	}
	if critical > total {
		p.badf(flagShutdownCritical, "must not be longer than --%s", flagShutdownGrace)
	}
	if total == 0 {
		return nil
	}
	return nodeshutdown.Periods{0: total - critical, container.SystemCritical: critical}
}

// stopAllFile returns the file with which `skiff stop --all` makes a process take the next SIGTERM for a shutdown.
func stopAllFile(dataDir string, pid int) string {
	return filepath.Join(instance.Of(dataDir).RunDir(), "stop-all."+strconv.Itoa(pid))
}

// stopPodsAtShutdown is called after SIGTERM. It stops the pods, unless only this process is to stop.
func stopPodsAtShutdown(ctx context.Context, pods *nodeshutdown.Manager, show *reporter, announce func(context.Context)) {
	if pods == nil {
		return
	}
	show.notify.extend(initsystem.AnswerTimeout + 2*stopPatience)
	if os.Remove(stopAllFile(show.dataDir, os.Getpid())) != nil && !initsystem.ShuttingDown(ctx) {
		return
	}
	began := time.Now()
	show.stoppingPods(pods.Timeout())
	var announced sync.WaitGroup
	announced.Go(func() { announce(ctx) })
	pods.Shutdown(ctx)
	announced.Wait()
	slog.Info("graceful node shutdown has ended", "ms", time.Since(began).Milliseconds())
}
