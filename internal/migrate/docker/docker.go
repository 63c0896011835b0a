// Package docker moves a Compose project from the Docker on this box into a running Skiff
// (docs/internals/adr/0086-imports.md).
//
//	plan, err := move.Look(ctx)   // changes nothing
//	err = move.Run(ctx, plan)     // copies images, stops containers, copies volumes, starts here
//	err = move.Undo(ctx)
//
// The project's folder stays where it is, and gets a link in the manifests folder. Docker's volumes and images are only read.
// Run and Undo can be repeated after an interruption.
package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/copytree"
	"skiff/internal/files/datadir"
	"skiff/internal/files/podfile"
	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/objects"
	"skiff/internal/printable"
	"skiff/internal/protocol/compose"
)

// Skiff is the server on this box. name is that of an application's folder in its manifests folder.
type Skiff interface {
	// Convert converts a project as the server would, and also returns the paths of its files.
	Convert(ctx context.Context, dir, name string, how Conversion) (*compose.Result, []string, error)
	// Check returns an error if the server would refuse the last conversion, once these ports are free.
	Check(ctx context.Context, freed []compose.Port) error
	// Apply and Remove make the cluster run an application, and no longer. When Remove returns, some of its objects may
	// be left, but none will be created.
	Apply(ctx context.Context, name string) error
	Remove(ctx context.Context, name string) error
	// ImageIDs returns the digests that identify the node's image of a name, if it has one.
	ImageIDs(ctx context.Context, name string) ([]string, error)
	ImportImage(ctx context.Context, archive io.Reader, name string) error
}

// Conversion says how a conversion differs from the server's.
type Conversion struct {
	// Everything accepts build, and turns on all profiles.
	Everything bool
	// Built only accepts build.
	Built bool
	// SkiffFile, unless it is empty, stands for compose.SkiffFile.
	SkiffFile string
}

// Record is what a move keeps on this box.
type Record struct {
	// Dir is the project's folder, without links.
	Dir string
	// Socket is that of Docker.
	Socket             string
	Project, Namespace string
	Phase              intake.Phase
	// Containers are as they were before the move, in the order in which they start.
	Containers []Container
	// Claims did not exist before the move.
	Claims []string
	// SkiffFile is the content of compose.SkiffFile, if the move has written it.
	SkiffFile string
}

// Container is a container of the project.
type Container struct {
	ID, Name, Service string
	// Ready is true if it ran, and was not unhealthy.
	Running, Ready bool
	RestartPolicy  RestartPolicy
}

// Move is the move of one project.
type Move struct {
	Docker Engine
	Skiff  Skiff
	Box    intake.Box
	Record *Record
	// Save writes Record durably.
	Save func() error
}

func (m *Move) enter(phase intake.Phase) error {
	m.Record.Phase = phase
	return m.Save()
}

func (m *Move) link() string {
	return filepath.Join(m.Box.DataDir, datadir.ManifestsDir, m.Record.Project)
}

func (m *Move) isLinked() bool {
	target, _ := os.Readlink(m.link())
	return target == m.Record.Dir
}

// Run carries out a plan that nothing blocks. After an error, the caller decides whether to call Undo.
func (m *Move) Run(ctx context.Context, p *Plan) error {
	if m.Record.Phase != intake.Starting {
		if err := m.copyAll(ctx, p); err != nil {
			return err
		}
	}
	if err := m.handOver(ctx, p); err != nil {
		return err
	}
	m.Box.Say("Waiting for the services that ran in Docker.")
	if err := m.Box.Await(ctx, func() error { return m.checkReady(ctx, p.result) }); err != nil {
		return err
	}
	return m.enter(intake.Moved)
}

// copyAll copies everything again if it is repeated, because the containers may have run in between.
func (m *Move) copyAll(ctx context.Context, p *Plan) error {
	r := m.Record
	r.Namespace, r.Claims = p.result.Namespace, p.newClaims
	if err := m.enter(intake.Copying); err != nil {
		return err
	}
	for _, i := range p.images {
		m.Box.Say("Copying image %s (%s).", i.name, printable.Bytes(i.Size))
		if err := m.copyImage(ctx, i); err != nil {
			return fmt.Errorf("copy image %s: %w", i.name, err)
		}
	}
	namespace := &corev1.Namespace{Name: r.Namespace, Labels: map[string]string{compose.NamespaceLabel: "true"}}
	if _, err := m.Box.Client.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}
	if err := m.stop(ctx, p); err != nil {
		return err
	}
	for _, f := range p.fills {
		m.Box.Say("Copying the data of PVC %s/%s (%s).", r.Namespace, f.claim.Name, printable.Bytes(f.bytes))
		err := m.Box.Release(ctx, r.Namespace, f.claim.Name, false)
		if err == nil {
			_, err = m.Box.Fill(ctx, f.claim, func(dir string) error { return f.copyTo(ctx, dir) })
		}
		if err != nil {
			return fmt.Errorf("fill PVC %s/%s: %w", r.Namespace, f.claim.Name, err)
		}
	}
	return m.checkStopped(ctx)
}

func (m *Move) copyImage(ctx context.Context, i namedImage) error {
	archive, err := m.Docker.open(ctx, http.MethodGet, "/images/"+i.ID+"/get", nil)
	if err != nil {
		return err
	}
	defer archive.Close()
	return m.Skiff.ImportImage(ctx, archive, i.name)
}

func (f *fill) copyTo(ctx context.Context, dir string) error {
	for subPath, source := range f.sources {
		target := filepath.Join(dir, subPath)
		if err := os.MkdirAll(target, 0o755); err != nil {
			return err
		}
		if err := copytree.Copy(ctx, source, target); err != nil {
			return err
		}
	}
	return nil
}

// stop stops the containers for good: `restart: always` would start even a stopped one when Docker starts.
func (m *Move) stop(ctx context.Context, p *Plan) error {
	r := m.Record
	for _, c := range p.containers {
		if !slices.ContainsFunc(r.Containers, func(known Container) bool { return known.ID == c.ID }) {
			ready := c.State.Status == "running" && c.State.Health.Status != "unhealthy"
			r.Containers = append(r.Containers, Container{c.ID, c.Name, c.service(), c.State.Running, ready, c.HostConfig.RestartPolicy})
		}
	}
	if err := m.Save(); err != nil {
		return err
	}
	for _, c := range slices.Backward(p.containers) {
		err := m.Docker.setRestartPolicy(ctx, c.ID, RestartPolicy{Name: "no"})
		if err == nil && c.State.Running {
			m.Box.Say("Stopping %s.", c.Name)
			err = m.Docker.order(ctx, c.ID, "stop", nil) // with its own signal and grace period
		}
		if err != nil {
			return fmt.Errorf("stop container %s: %w", c.Name, err)
		}
		if now := (container{}); c.State.Running && m.Docker.get(ctx, "/containers/"+c.ID+"/json", &now) == nil && now.State.ExitCode == 128+int(syscall.SIGKILL) {
			m.Box.Say("%s did not end within its stop_grace_period, and was killed.", c.Name)
		}
	}
	return m.checkStopped(ctx)
}

func (m *Move) checkStopped(ctx context.Context) error {
	all, err := m.Docker.containers(ctx)
	for _, c := range all {
		if c.Config.Labels[labelProject] == m.Record.Project && c.State.Running {
			return fmt.Errorf("container %s has been started during the move: turn off what runs `docker compose up`, such as a service or a timer", c.Name)
		}
	}
	return err
}

// handOver makes the folder an application.
func (m *Move) handOver(ctx context.Context, p *Plan) error {
	if p.skiffFile != "" {
		m.Record.SkiffFile = p.skiffFile
	}
	if err := m.enter(intake.Starting); err != nil {
		return err
	}
	if p.skiffFile != "" {
		if err := writeForOwner(m.Record.Dir, compose.SkiffFile, p.skiffFile); err != nil {
			return err
		}
	}
	if !m.isLinked() {
		if err := errors.Join(os.MkdirAll(filepath.Dir(m.link()), 0o700), os.Symlink(m.Record.Dir, m.link()), atomicfile.SyncDir(filepath.Dir(m.link()))); err != nil {
			return err
		}
	}
	return m.Skiff.Apply(ctx, m.Record.Project)
}

// writeForOwner writes a file that the owner of its directory can edit.
func writeForOwner(dir, name, content string) error {
	var st syscall.Stat_t
	if err := errors.Join(syscall.Stat(dir, &st), atomicfile.WriteSync(filepath.Join(dir, name), []byte(content), 0o644)); err != nil {
		return err
	}
	_ = os.Lchown(filepath.Join(dir, name), int(st.Uid), int(st.Gid)) // not all file systems have owners
	return nil
}

// settle is how long containers must have run. Without a health check, one that fails at once is ready for a moment.
const settle = 5 * time.Second

func (m *Move) checkReady(ctx context.Context, result *compose.Result) error {
	client, ns := m.Box.Client, m.Record.Namespace
	var deployments []objects.Workload
	for _, s := range result.Services {
		switch {
		case !slices.ContainsFunc(m.Record.Containers, func(c Container) bool { return c.Service == s.Name && c.Ready }):
		case s.Kind == "Deployment":
			deployments = append(deployments, objects.Workload{Group: "apps", Resource: "deployments", Namespace: ns, Name: s.Object, Ready: 1})
		case s.Kind == "Job":
			if job, err := client.BatchV1().Jobs(ns).Get(ctx, s.Object, metav1.GetOptions{}); err != nil || job.Status.Succeeded+ptr.Deref(job.Status.Ready, 0) == 0 {
				return intake.Pendingf("service %s has not started", s.Name)
			}
		}
	}
	if notes, err := objects.NotReady(ctx, client, deployments); err != nil {
		return intake.Pendingf("%v", err)
	} else if len(notes) > 0 {
		return intake.Pendingf("service %s is not ready: %s", notes[0].Name, notes[0].Text)
	}
	pods, err := client.CoreV1().Pods(ns).List(ctx, m.selector())
	if err != nil {
		return intake.Pendingf("%v", err)
	}
	for _, pod := range pods.Items {
		awaited := slices.ContainsFunc(deployments, func(w objects.Workload) bool { return w.Name == pod.Labels[compose.ServiceLabel] })
		for _, c := range pod.Status.ContainerStatuses {
			if awaited && (c.State.Running == nil || time.Since(c.State.Running.StartedAt.Time) < settle) {
				return intake.Pendingf("container %s does not keep running: it has been restarted %d times", c.Name, c.RestartCount)
			}
		}
	}
	return nil
}

func (m *Move) selector() metav1.ListOptions {
	return metav1.ListOptions{LabelSelector: compose.ProjectLabel + "=" + m.Record.Namespace}
}

// Undo removes the application here, and starts Docker's containers once its pods have ended.
func (m *Move) Undo(ctx context.Context) error {
	r := m.Record
	if err := m.Docker.get(ctx, "/version", &struct{}{}); err != nil {
		return err
	}
	if err := m.enter(r.Phase.Back()); err != nil {
		return err
	}
	if r.Phase == intake.Undoing {
		if err := m.takeBack(ctx); err != nil {
			return err
		}
	}
	for _, claim := range r.Claims {
		if err := m.Box.Release(ctx, r.Namespace, claim, r.Phase == intake.Undoing); err != nil {
			return err
		}
	}
	var failed error
	for _, c := range r.Containers {
		err := m.Docker.setRestartPolicy(ctx, c.ID, c.RestartPolicy)
		if err == nil && c.Running {
			m.Box.Say("Starting %s.", c.Name)
			err = m.Docker.order(ctx, c.ID, "start", nil)
		}
		if errors.Is(err, errNotFound) {
			m.Box.Say("Docker no longer has %s, or its network: run `docker compose up -d` in %s.", c.Name, r.Dir)
		} else if err != nil {
			failed = errors.Join(failed, fmt.Errorf("start container %s: %w", c.Name, err))
		}
	}
	return failed
}

// takeBack undoes handOver, and waits until nothing of the application is left to write to its bind mounts.
func (m *Move) takeBack(ctx context.Context) error {
	r := m.Record
	if m.isLinked() {
		if err := atomicfile.Remove(m.link()); err != nil {
			return err
		}
	}
	if err := m.Skiff.Remove(ctx, r.Project); err != nil {
		return err
	}
	if content, _ := podfile.Read(r.Dir, compose.SkiffFile, compose.MaxFileSize); r.SkiffFile != "" && string(content) == r.SkiffFile {
		if err := os.Remove(filepath.Join(r.Dir, compose.SkiffFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return m.Box.Await(ctx, func() error {
		deployments, errDeployments := m.Box.Client.AppsV1().Deployments(r.Namespace).List(ctx, m.selector())
		pods, errPods := m.Box.Client.CoreV1().Pods(r.Namespace).List(ctx, m.selector())
		if err := errors.Join(errDeployments, errPods); err != nil {
			return intake.Pendingf("%v", err)
		}
		var left []string
		for _, d := range deployments.Items {
			left = append(left, "deployment/"+d.Name)
		}
		for _, pod := range pods.Items {
			left = append(left, "pod/"+pod.Name)
		}
		if len(left) > 0 {
			return intake.Pendingf("namespace %s still has %s: see `skiff manifest list`", r.Namespace, strings.Join(left, ", "))
		}
		return nil
	})
}
