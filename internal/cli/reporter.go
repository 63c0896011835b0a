package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/runtime/instance"
	"skiff/server"
	"skiff/server/cluster/join"
)

// started is when the process started.
var started = time.Now()

// reporter reports the progress of a start to systemd, to other commands (runstate), and to the
// terminal or the log. On a terminal, it also shows the commands to try next.
type reporter struct {
	out      io.Writer
	terminal bool
	notify   *notifier
	// state is nil if another process uses the data directory. Then this one is about to fail.
	state *runstate.Writer
	// program is the command that started skiff, used in the commands to try next.
	program string
	dataDir string
	config  configInUse
	// restarting, if not nil, reports whether the process stops for an upgrade.
	restarting func() bool
	// withPods is set once the pods stop as well.
	withPods bool
	// offers say what can be done with the data of an earlier installation.
	offers []string

	mu sync.Mutex // Step is called concurrently
}

// newReporter returns the reporter of a process that is about to use a data directory.
func newReporter(c *cli.Context, dataDir string, as datadir.Role) (*reporter, error) {
	r := &reporter{out: c.App.Writer, terminal: isTerminal(c.App.Writer), notify: newNotifier(), program: programName(os.Args[0]), dataDir: dataDir}
	least := slog.LevelDebug
	if r.terminal {
		least = slog.LevelWarn
	}
	if err := setUpLog(c, c.App.ErrWriter, least); err != nil {
		return nil, err
	}
	r.state, r.config = publishState(dataDir, as), configOf(c)
	r.config.publish(r.state)
	r.notify.releaseBoot()
	return r, nil
}

// publishState lets other commands follow this process. It returns nil if they cannot.
func publishState(dataDir string, as datadir.Role) *runstate.Writer {
	w, err := runstate.Open(instance.Of(dataDir).RunDir(), as)
	if err != nil && !errors.Is(err, runstate.ErrRunning) {
		slog.Warn("other commands cannot see skiff's status", "err", err)
	}
	return w
}

// publishRefusal lets other commands tell why a service does not start if its configuration is
// wrong. A directory that skiff has not used may be a mistake itself, and gets no state.
//
// A file that cannot be read is no usageError, after which systemd would give up: its disk may be mounted later.
func publishRefusal(dataDir string, as datadir.Role, err error) error {
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		err = errors.New(err.Error())
	}
	if dataDir == "" || os.Geteuid() != 0 {
		return err
	}
	if m, markerErr := datadir.ReadMarker(dataDir); markerErr == nil && m != nil {
		publishState(dataDir, as).End(err)
	}
	return err
}

// programName returns what to type in a shell to run this program again.
func programName(arg string) string {
	if strings.Contains(arg, "/") {
		return arg
	}
	return "skiff"
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func (r *reporter) observer() server.Observer { return r }

// Step implements server.Observer.
func (r *reporter) Step(what string, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notify.status("starting; last: " + what)
	r.state.Step(what, took)
	if r.terminal {
		fmt.Fprintf(r.out, "  %-34s %6d ms\n", what, took.Milliseconds())
		return
	}
	slog.Info("started", "part", what, "ms", took.Milliseconds())
}

// forgetToken removes the join token from the configuration of a box that was installed without a start.
func (r *reporter) forgetToken() {
	if err := install.ForgetToken("/", r.dataDir); err != nil {
		slog.Warn("cannot remove the join token, which is not needed any more", "path", install.ConfigFile, "err", err)
	}
}

// offer shows the offers, once.
func (r *reporter) offer() {
	if r.terminal {
		printOffers(r.out, r.offers)
	} else {
		for _, offer := range r.offers {
			slog.Warn(offer)
		}
	}
	r.offers = nil
}

// Ready implements server.Observer.
func (r *reporter) Ready(s server.Summary) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetToken()
	r.config.keep(r.dataDir)
	rememberDisks(r.dataDir)
	defer r.offer()
	r.notify.ready("serving "+s.URL, s.Healthy)
	r.state.Ready(runstate.Summary{URL: s.URL, Dashboard: s.Dashboard, Node: s.Node, Kubeconfig: s.Kubeconfig, Witness: s.Witness})
	if s.Witness {
		r.readyWitness(s)
		return
	}
	if !r.terminal {
		slog.Info("ready", "node", s.Node, "url", s.URL, "kubeconfig", s.Kubeconfig, "token_file", s.TokenFile, "ms", time.Since(started).Milliseconds())
		return
	}
	fmt.Fprintf(r.out, "\nSkiff is ready after %.1f s, at %s. Ctrl-C stops it; containers keep running.\n\n", time.Since(started).Seconds(), s.URL)
	for _, line := range r.next(s) {
		fmt.Fprintln(r.out, "  "+line)
	}
}

func (r *reporter) readyWitness(s server.Summary) {
	if !r.terminal {
		slog.Info("ready as a witness", "url", s.URL, "ms", time.Since(started).Milliseconds())
		return
	}
	fmt.Fprintf(r.out, "\nThe witness is ready after %.1f s, at %s. Ctrl-C stops it.\n", time.Since(started).Seconds(), s.URL)
}

// next returns the commands to try next.
func (r *reporter) next(s server.Summary) []string {
	var lines []string
	switch {
	case s.Kubeconfig == defaultKubeconfig:
		lines = append(lines, fmt.Sprintf("look around:       %s kubectl get pods -A", r.program))
	case s.Kubeconfig != "":
		lines = append(lines, fmt.Sprintf("look around:       KUBECONFIG=%s %s kubectl get pods -A", s.Kubeconfig, r.program))
	}
	if s.Dashboard != "" {
		lines = append(lines, "in a browser:      "+s.Dashboard)
	}
	if s.Kubeconfig != "" {
		lines = append(lines, "your own kubectl:  export KUBECONFIG="+s.Kubeconfig)
	}
	return append(lines, "add a node:        "+joinLine("skiff", join.RoleAgent, s.URL, s.Token))
}

// stoppingPods reports that the pods stop first, which can take that long.
func (r *reporter) stoppingPods(timeout time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.withPods = true
	r.state.Stopping()
	r.notify.stoppingPods(timeout + 2*stopPatience)
	if r.terminal {
		fmt.Fprintln(r.out, "\nStopping all pods.")
	}
	slog.Info("the node is shutting down, stopping all pods", "timeout", timeout.String())
}

// Stopping implements server.Observer.
func (r *reporter) Stopping() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.withPods {
		return
	}
	r.state.Stopping()
	if r.restarting != nil && r.restarting() {
		r.notify.restarting()
		if r.terminal {
			fmt.Fprintln(r.out, "\nRestarting for an upgrade; containers keep running.")
		}
		return
	}
	r.notify.stopping()
	if r.terminal {
		fmt.Fprintln(r.out, "\nStopping; containers keep running.")
		return
	}
	slog.Info("stopping")
}

// finish stops the notifications, publishes how the process ends, and returns err.
func (r *reporter) finish(err error) error {
	r.notify.close()
	r.state.End(err)
	return err
}
