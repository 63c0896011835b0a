// Package status reports the state of the server or agent on this box: what runs, what is wrong, and
// what to do about it.
//
//	i, err := status.ReadInstance(dataDir)
//	if err := i.NotRunning(time.Now()); err != nil { … }
//	report := status.Look(ctx, status.Options{Instance: i, …})
//	err = report.Write(w, time.Now())
package status

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/distribution"
	"skiff/internal/host/initsystem"
	"skiff/internal/host/runstate"
	"skiff/runtime/instance"
)

// Instance is the server or agent of a data directory.
type Instance struct {
	DataDir string
	// Marker describes the data directory, nil if no server or agent has used it, or if it is Hidden.
	Marker *datadir.Marker
	// State is what the last process has published since the box has booted, nil if there was none.
	State *runstate.State
	// Running is set if a process uses the data directory.
	Running bool
	// Hidden is set if only root may read the data directory.
	Hidden bool
	// Start and Stop are the commands that start and stop the server or agent, and Log is the one that
	// shows its log. Without a service, Stop is "" until FindCommands has found the process.
	Start, Stop, Log string
	// installed is the role of the service, "" if there is none.
	installed datadir.Role
	// hasK3s is set if k3s is installed on a box without a server or agent.
	hasK3s bool
}

func runDir(dataDir string) string { return instance.Of(dataDir).RunDir() }

// ReadInstance returns what is known about a data directory's server or agent.
func ReadInstance(dataDir string) (Instance, error) {
	i := Instance{DataDir: dataDir}
	var markerErr, stateErr, ownerErr error
	i.Marker, markerErr = datadir.ReadMarker(dataDir)
	if errors.Is(markerErr, fs.ErrPermission) {
		i.Hidden, markerErr = true, nil
	}
	i.State, stateErr = runstate.Read(runDir(dataDir))
	i.Running = i.State != nil && i.State.Running()
	i.Start = "skiff " + string(i.Role())
	i.findService("/", initsystem.Detect())
	i.hasK3s = i.Role() == "" && distribution.K3s().Installed()
	if !i.Running && !i.Hidden {
		// A process of an earlier version publishes no state.
		var owner *datadir.Owner
		owner, ownerErr = datadir.OwnerOf(dataDir)
		i.Running = owner != nil && (owner.Role == datadir.Server || owner.Role == datadir.Agent)
	}
	return i, errors.Join(markerErr, stateErr, ownerErr)
}

// findService sets the commands of the service that `skiff install` has made for the data directory.
func (i *Instance) findService(root string, system initsystem.System) {
	record, err := install.ReadRecord(root)
	if err != nil || record == nil || record.DataDir != i.DataDir { // only root may read the record
		return
	}
	service := system.Definition(record.Service())
	i.Start, i.Stop, i.Log, i.installed = service.StartCommand, service.StopCommand, service.ShowLog, record.Role
}

// FindCommands sets the commands for a server or agent that runs without a service of `skiff install`.
// This takes a moment if it has many connections.
func (i *Instance) FindCommands() {
	if i.Stop != "" {
		return
	}
	owner, err := datadir.OwnerOf(i.DataDir)
	if err != nil || owner == nil {
		return
	}
	if unit := owner.Unit(); unit != "" {
		i.Start, i.Stop, i.Log = "systemctl start "+unit, "systemctl stop "+unit, "journalctl -u "+unit
		return
	}
	i.Stop = fmt.Sprintf("kill %d", owner.PID)
}

// Role returns what the data directory belongs to, "" if nothing has used it, or nobody can tell.
func (i *Instance) Role() datadir.Role {
	if i.Marker != nil && i.Marker.ServedBy() != "" {
		return i.Marker.ServedBy()
	}
	if i.State != nil {
		return i.State.Role
	}
	return i.installed
}

// NotRunning returns why the server or agent does not run, and how to start it, in one line. It returns
// nil if it runs.
func (i *Instance) NotRunning(now time.Time) error {
	if i.Running {
		return nil
	}
	return fmt.Errorf("the %s on this box is not running: %s; start it with `%s`", i.Role(), i.ended(now), i.Start)
}

// ended describes the end of the last process.
func (i *Instance) ended(now time.Time) string {
	switch s := i.State; {
	case s == nil:
		return "nothing has started it since the box booted"
	case s.Phase == runstate.Stopped:
		return "it was stopped" + ago(s.Since, now)
	default:
		return "it failed" + ago(s.Since, now) + ": " + firstLine(s.Error)
	}
}

// ago formats how long ago something happened, with a leading space. It returns "" if that is unknown,
// or if the clock was changed in between.
func ago(then, now time.Time) string {
	if then.IsZero() || then.After(now) {
		return ""
	}
	return " " + duration.HumanDuration(now.Sub(then)) + " ago"
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// Credentials returns why the administrator's credentials cannot be used, in one line that says what to
// do, and nil if they can. path is where this box's server writes them.
func (i *Instance) Credentials(path string, now time.Time) error {
	if err := datadir.CheckDisks(i.DataDir); err != nil && !i.Running {
		return fmt.Errorf("skiff is not running on this box: %w", err)
	}
	f, err := os.Open(path)
	if err == nil {
		f.Close()
		if i.Role() == datadir.Server {
			return i.NotRunning(now)
		}
		return nil // the user has put them there
	}
	switch {
	case errors.Is(err, fs.ErrPermission), i.Hidden:
		return errors.New("only root may read the administrator's credentials: run this with sudo, or set KUBECONFIG")
	case i.Role() == datadir.Agent:
		return fmt.Errorf("this box is an agent%s and has no administrator's credentials: run this on a server, or set KUBECONFIG", i.cluster())
	case i.Role() == "":
		return errors.New("there is no cluster on this box: start one with `skiff server`, run this on a server, or set KUBECONFIG")
	case i.State != nil && i.State.Witness:
		return errors.New("this box is a witness, which does not serve the API: run this on another server, or set KUBECONFIG")
	case !i.Running:
		return i.NotRunning(now)
	default:
		return fmt.Errorf("the server on this box has not written %s: see --write-kubeconfig, or set KUBECONFIG", path)
	}
}

// cluster names the cluster of an agent, with a leading space, if that is known.
func (i *Instance) cluster() string {
	if i.State == nil || i.State.URL == "" {
		return ""
	}
	return " of " + i.State.URL
}
