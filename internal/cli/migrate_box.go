package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"skiff/internal/chans"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
	"skiff/internal/migrate/boxes"
	"skiff/internal/migrate/freeze"
	"skiff/internal/migrate/halt"
	"skiff/internal/migrate/k3s"
	"skiff/internal/migrate/move"
	"skiff/internal/migrate/objects"
	"skiff/internal/pki"
	"skiff/server/seed"
)

// k3sBox implements move.Box. This file has what it does with k3s, and migrate_skiff.go what it does with a Skiff that
// runs. What undoes a step, and all from the commit on, must do with the journal alone.
type k3sBox struct {
	c       *cli.Context
	journal *move.Journal
	system  initsystem.System
	show    *installProgress
	k3sLook
	// stopped is when the applications went down, and ready when they were back; zero if this process has not seen that.
	stopped, ready time.Time
	// wasDown is set if they were down before, as after a reboot without a server of k3s.
	wasDown bool
	// joinToken is that of a further box, and containerd is set if this process runs that of k3s.
	joinToken  string
	containerd *exec.Cmd
}

func newK3sBox(c *cli.Context, j *move.Journal) *k3sBox {
	return &k3sBox{c: c, journal: j, system: initsystem.Detect(), show: &installProgress{out: c.App.Writer}}
}

func (b *k3sBox) migration() *move.Migration {
	return &move.Migration{Journal: b.journal, Box: b, Show: b.show}
}

// syncDisks makes the changes below directories survive a power cut. Init systems do not sync their links.
func syncDisks(dirs ...string) error {
	for _, dir := range dirs {
		f, err := os.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(unix.Syncfs(int(f.Fd())), f.Close()); err != nil {
			return fmt.Errorf("sync %s: %w", dir, err)
		}
	}
	return nil
}

// notesOnly shows the notes of an installation, but not its steps.
type notesOnly struct{ *installProgress }

func (notesOnly) Begin(string) func(error) { return func(error) {} }

func (b *k3sBox) Install(ctx context.Context) error {
	j := b.journal
	executable, err := verifiedExecutable(b.show)
	if err != nil {
		return err
	}
	if j.Line != nil {
		if err := b.begin(ctx); err != nil {
			return err
		}
	}
	settings, err := b.serviceSettings()
	if err != nil {
		return err
	}
	_, err = install.Run(ctx, install.Options{
		Role: j.Role, DataDir: j.DataDir, Settings: settings, Executable: executable, NoStart: true, System: b.system, Root: "/", Source: installSource(),
	}, notesOnly{b.show})
	if err != nil {
		return err
	}
	for _, dir := range b.placement.VolumeDirs {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	dir, err := datadir.Open(j.DataDir, j.Role) // its marker proves whose files the next steps put there
	if err != nil {
		return err
	}
	return errors.Join(dir.Close(), syncDisks("/etc", j.DataDir))
}

func (b *k3sBox) Copy(ctx context.Context) error {
	j := b.journal
	files := slices.DeleteFunc(slices.Clone(b.settings.Files), func(f k3s.File) bool { return f.Present })
	for _, f := range files {
		j.Copies = append(j.Copies, move.Copy{From: f.From, To: f.To})
	}
	if err := j.Save(); err != nil {
		return err
	}
	for i, f := range files {
		if err := f.Copy(); err != nil {
			return err
		}
		j.Copies[i].Sum = move.Sum(f.To)
	}
	if err := takeK3sImages(ctx, b.node, j.DataDir, b.c.App.Writer); err != nil {
		return err
	}
	return syncDisks(j.DataDir) // now, while the applications still run
}

func (b *k3sBox) freezer() freeze.Owner { return freeze.Owner{Node: b.journal.Node, ID: b.journal.ID} }

// k3sPatience is how long k3s may take to start, or to answer.
const k3sPatience = 10 * time.Minute

func (b *k3sBox) Freeze(ctx context.Context) error {
	_, client, err := b.k3sAPI()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return freeze.Freeze(ctx, client, b.freezer())
}

func (b *k3sBox) Thaw(ctx context.Context) error {
	_, client, err := b.k3sAPI()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, k3sPatience)
	defer cancel()
	if err := freeze.Thaw(ctx, client, b.freezer()); err != nil {
		return err
	}
	// With SQLite, k3s answers before a change is on the disk. A power cut would bring the freeze back, but not the journal.
	return syncDisks(existingParent(filepath.Join(b.journal.K3s.DataDir, "server/db")))
}

// DisableK3s also makes the init system read the settings that Copy has added to Skiff's service.
func (b *k3sBox) DisableK3s(ctx context.Context) error {
	return errors.Join(b.system.SetEnabled(ctx, b.k3sService(), false), syncDisks("/etc"))
}

func (b *k3sBox) StartK3s(ctx context.Context) error {
	if err := errors.Join(b.system.SetEnabled(ctx, b.k3sService(), b.journal.K3s.Enabled), syncDisks("/etc")); err != nil {
		return err
	}
	err := b.system.Start(ctx, b.k3sService())
	if is, _ := b.system.Status(ctx, b.k3sService()); is.Running { // OpenRC refuses while it is starting the service at boot
		return nil
	}
	return err
}

// k3sPID returns the process of k3s, 0 if it does not run.
func (b *k3sBox) k3sPID() (int, error) {
	n, err := k3s.Find(b.journal.K3s.Service)
	if err != nil {
		return 0, err
	}
	return n.PID, nil
}

// Read pauses k3s at once, because what is written to it from now on is lost.
func (b *k3sBox) Read(ctx context.Context) error {
	if err := b.readCluster(ctx); err != nil {
		return err
	}
	pid, err := b.k3sPID()
	if err == nil && pid == 0 {
		err = errors.New("k3s has stopped by itself")
	}
	if err != nil {
		return err
	}
	return halt.Pause(pid)
}

func (b *k3sBox) ContinueK3s(context.Context) error {
	b.endContainerd()
	pid, err := b.k3sPID()
	if err != nil {
		return err
	}
	return halt.Continue(pid)
}

func (b *k3sBox) seedInput(p *parsedSettings) (in seed.Input, err error) {
	read := func(name string) []byte {
		text, failed := os.ReadFile(filepath.Join(b.node.TLSDir(), name))
		if !errors.Is(failed, fs.ErrNotExist) { // the report says what that costs
			err = cmp.Or(err, failed)
		}
		return text
	}
	in = seed.Input{Config: &p.server, Plan: b.plan, Identities: pki.Heritage{
		ServerCA: read("server-ca.crt"), ServerCAKey: read("server-ca.key"), ClientCA: read("client-ca.crt"), ClientCAKey: read("client-ca.key"), AccountKeys: read("service.key"),
	}}
	return in, err
}

func (b *k3sBox) Seed(ctx context.Context) error {
	parsed, err := parseSettings(datadir.Server, nil)
	if err != nil {
		return err
	}
	in, err := b.seedInput(&parsed)
	if err != nil {
		return err
	}
	result, err := seed.Write(ctx, in)
	b.journal.Ready = slices.DeleteFunc(slices.Clone(b.journal.Ready), func(w objects.Workload) bool { // the report has named them
		return slices.ContainsFunc(result.Notes, func(n objects.Note) bool { return n.Fate == objects.Cannot && n.Ref == w.Ref })
	})
	return cmp.Or(err, boxes.CheckHeld(b.others, result.Notes))
}

func (b *k3sBox) StopK3s(ctx context.Context) error {
	b.stopped = time.Now()
	kubeletDir, ownSocket := b.node.KubeletDir(), ""
	if runtime := b.node.Runtime(); runtime.Embedded {
		ownSocket = runtime.Socket
	}
	if b.parsed.box.Node {
		if err := b.withRuntime(func(r halt.Runtime) error {
			running, err := halt.Running(ctx, r)
			b.wasDown = err != nil || len(running) == 0
			return halt.StopPods(ctx, r, kubeletDir, b.show.Note)
		}); err != nil {
			return err
		}
	}
	pid, err := b.k3sPID()
	if err != nil {
		return err
	}
	b.endContainerd()
	// A k3s that went on to stop in order would first start the containers again. Its datastore is safe from a crash.
	if err := halt.Kill(ctx, pid, ownSocket, kubeletDir); err != nil {
		return err
	}
	return b.stopK3sService(ctx)
}

func (b *k3sBox) EndK3s(ctx context.Context) error {
	pid, err := b.k3sPID()
	if err != nil {
		return err
	}
	if err := halt.End(pid); err != nil {
		return err
	}
	return b.stopK3sService(ctx)
}

func (b *k3sBox) stopK3sService(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if err := b.system.Stop(ctx, b.k3sService()); err != nil {
		return err
	}
	for {
		if is, err := b.system.Status(ctx, b.k3sService()); err != nil || !is.Running {
			return err
		}
		if !chans.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("the service %s does not stop", b.journal.K3s.Service)
		}
	}
}

func (b *k3sBox) hasFlannel() bool { return b.node.Settings.Get("flannel-backend") != "none" }

func (b *k3sBox) Clear(ctx context.Context) error {
	left := b.node.Leftovers()
	network := halt.Network{Links: left.Links, ToolDirs: []string{"/usr/sbin", "/sbin", "/usr/bin", filepath.Join(b.node.BinDir(), "aux")}}
	if b.journal.Line != nil { // an agent has no such settings
		network.PodCIDRs = b.described.PodCIDRs
	} else if b.hasFlannel() {
		network.PodCIDRs = b.parsed.box.Ranges["cluster-cidr"]
	}
	return errors.Join(halt.Unmount(left.MountPrefixes...), halt.ClearNetwork(ctx, network))
}
