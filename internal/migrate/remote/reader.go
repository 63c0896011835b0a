package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/utils/ptr"

	"skiff/internal/migrate/intake"
	"skiff/internal/printable"
)

// DefaultImage is the image of the pods that read volumes. It has GNU tar; BusyBox's leaves out extended attributes.
const DefaultImage = "debian:13-slim"

const (
	// readerLabel marks the pods that read volumes.
	readerLabel = "skiff/reads-volume"
	// readerLifetime, in seconds, ends a reader that an interrupted run has left. A deadline also exempts it from the fence.
	readerLifetime = 7 * 24 * 3600

	// The scripts run in the volume. An ordinary user cannot read the lost+found of a file system.
	scriptStart = `cd /volume || exit; skip=; [ ! -d lost+found ] || [ -r lost+found ] || skip=./lost+found
`
	measureScript = scriptStart + `for p in tar find sha256sum du; do command -v $p >/dev/null || { echo "the image has no $p" >&2; exit 1; }; done
ls >/dev/null || exit; set -- $(du -sk . 2>/dev/null); echo $1; tar --version 2>/dev/null; true`
	tarScript = scriptStart + `case $(tar --version 2>/dev/null) in *GNU*) set -- --format=posix --numeric-owner --sparse --xattrs --xattrs-include='*';; esac
tar -cf - "$@" ${skip:+--exclude=$skip} . && echo ` + trailer
	sumScript = scriptStart + `find . -path "$skip" -prune -o -type f -exec sha256sum {} +`
	// trailer follows a complete archive. One that is cut off between two entries would look complete.
	trailer = "complete"
)

// User is how the application has mounted a claim.
type User struct {
	UID, GID    *int64                        `json:",omitempty"`
	Groups      []int64                       `json:",omitempty"`
	PullSecrets []corev1.LocalObjectReference `json:",omitempty"`
}

func userOf(pod *corev1.Pod, claim string) User {
	all := cmp.Or(pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	u := User{UID: all.RunAsUser, GID: all.RunAsGroup, Groups: slices.Clone(all.SupplementalGroups), PullSecrets: pod.Spec.ImagePullSecrets}
	if all.FSGroup != nil { // as fsGroup, it would change the files
		u.Groups = append(u.Groups, *all.FSGroup)
	}
	i := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
			return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim &&
				slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name })
		})
	})
	if i < 0 {
		return u
	}
	if own := pod.Spec.Containers[i].SecurityContext; own != nil {
		u.UID, u.GID = cmp.Or(own.RunAsUser, u.UID), cmp.Or(own.RunAsGroup, u.GID)
	}
	for _, s := range pod.Status.ContainerStatuses { // only they know the image's user
		if s.Name == pod.Spec.Containers[i].Name && s.User != nil && s.User.Linux != nil {
			u.UID, u.GID = &s.User.Linux.UID, &s.User.Linux.GID
		}
	}
	return u
}

// readers returns the pods that could read a claim, the best one first: as root or, where Pod Security forbids that, as
// the application's user; and without or, where a quota demands them, with limits.
func (m *Move) readers(v *volume) (pods []*corev1.Pod) {
	user := m.Record.Users[v.key()]
	root := &corev1.Pod{
		Namespace: v.claim.Namespace, GenerateName: "skiff-reader-", Labels: map[string]string{readerLabel: "true", "sidecar.istio.io/inject": "false"},
		Spec: corev1.PodSpec{
			NodeName: v.node, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}}, ImagePullSecrets: user.PullSecrets,
			RestartPolicy: corev1.RestartPolicyNever, ActiveDeadlineSeconds: ptr.To[int64](readerLifetime), TerminationGracePeriodSeconds: ptr.To[int64](1),
			AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
			SecurityContext: &corev1.PodSecurityContext{RunAsUser: ptr.To[int64](0), SupplementalGroups: user.Groups},
			Volumes: []corev1.Volume{{Name: "volume",
				PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: v.claim.Name, ReadOnly: true}}},
			Containers: []corev1.Container{{
				Name: "reader", Image: m.Image, ImagePullPolicy: corev1.PullIfNotPresent, Command: []string{"sleep", strconv.Itoa(readerLifetime)},
				VolumeMounts: []corev1.VolumeMount{{Name: "volume", MountPath: "/volume", ReadOnly: true}},
			}},
		},
	}
	restricted := root.DeepCopy()
	restricted.Spec.SecurityContext = &corev1.PodSecurityContext{
		RunAsUser: new(cmp.Or(ptr.Deref(user.UID, 0), 65534)), RunAsGroup: user.GID, SupplementalGroups: user.Groups, RunAsNonRoot: new(true),
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
	restricted.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{
		AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true), Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
	}
	for _, pod := range []*corev1.Pod{root, restricted} {
		limited := pod.DeepCopy()
		limited.Spec.Containers[0].Resources = corev1.ResourceRequirements{
			Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("10m"), corev1.ResourceMemory: resource.MustParse("32Mi")},
			Limits:   corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m"), corev1.ResourceMemory: resource.MustParse("128Mi")},
		}
		pods = append(pods, pod, limited)
	}
	return pods
}

// createReader creates the first reader that the source admits.
func (m *Move) createReader(ctx context.Context, v *volume, options metav1.CreateOptions) (created *corev1.Pod, err error) {
	for _, pod := range m.readers(v) {
		if created, err = m.Source.CoreV1().Pods(pod.Namespace).Create(ctx, pod, options); err == nil {
			return created, nil
		}
	}
	return nil, fmt.Errorf("the source admits no pod that reads PVC %s: %w", v.key(), err)
}

// startReaders starts a reader for each volume, and measures it.
func (m *Move) startReaders(ctx context.Context, volumes []*volume) (err error) {
	for _, v := range volumes {
		if v.reader, err = m.createReader(ctx, v, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	for _, v := range volumes {
		if err := m.Box.Await(ctx, func() error { return m.checkReader(ctx, v.reader) }); err != nil {
			return fmt.Errorf("read PVC %s: %w", v.key(), err)
		}
		out := &headBuffer{}
		if err := m.exec(ctx, v.reader, measureScript, out); err != nil {
			return fmt.Errorf("read PVC %s: %w; --copy-image needs sh, sleep, ls, du, tar, find and sha256sum", v.key(), err)
		}
		size, version, _ := strings.Cut(out.String(), "\n")
		kibibytes, err := strconv.ParseUint(size, 10, 42)
		if err != nil {
			return fmt.Errorf("measure PVC %s: %w", v.key(), err)
		}
		if v.bytes = int64(kibibytes) << 10; !strings.Contains(version, "GNU") {
			m.Box.Say("%s: the image has no GNU tar, so extended attributes, ACLs and fractions of seconds are not copied.", v.key())
		}
	}
	return nil
}

func (m *Move) checkReader(ctx context.Context, reader *corev1.Pod) error {
	pod, err := m.Source.CoreV1().Pods(reader.Namespace).Get(ctx, reader.Name, metav1.GetOptions{})
	if err != nil {
		return intake.Pendingf("%v", err)
	}
	for _, s := range pod.Status.ContainerStatuses {
		if s.State.Running != nil {
			return nil
		}
		if w := s.State.Waiting; w != nil && strings.Contains(w.Reason, "Image") {
			return fmt.Errorf("the source cannot get the image %s: pass one that it has with --copy-image (%s)", m.Image, w.Message)
		}
	}
	if hasEnded(pod) {
		return fmt.Errorf("pod %s has ended in the source: does the image %s have sleep? %s", pod.Name, m.Image, pod.Status.Message)
	}
	return intake.Pendingf("pod %s has not started in the source; the events of its namespace say why", pod.Name)
}

// removeReaders also removes those of an interrupted run.
func (m *Move) removeReaders(ctx context.Context) (err error) {
	for _, ns := range m.Record.Namespaces {
		err = errors.Join(err, m.Source.CoreV1().Pods(ns).DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: readerLabel}))
	}
	return err
}

// copyVolume copies a volume into an empty directory, and compares the files' checksums.
func (m *Move) copyVolume(ctx context.Context, v *volume, dir string) error {
	var t tally
	err := m.stream(ctx, v.reader, tarScript, func(r io.Reader) (err error) {
		if t, err = extract(ctx, r, dir, func() (int64, error) { return intake.Room(dir) }); err != nil {
			return err
		}
		rest, err := io.ReadAll(io.LimitReader(r, 1<<20))
		if err == nil && string(bytes.TrimLeft(rest, "\x00")) != trailer+"\n" {
			return errors.New("the archive is incomplete")
		}
		return err
	})
	if err == nil {
		err = m.stream(ctx, v.reader, sumScript, func(r io.Reader) error { return verify(r, dir, t.files) })
	}
	if uid := ptr.Deref(v.reader.Spec.SecurityContext.RunAsUser, 0); err != nil && uid != 0 && strings.Contains(err.Error(), "ermission denied") {
		return fmt.Errorf("%w; to read it as root instead of user %d, label the source's namespace pod-security.kubernetes.io/enforce=baseline", err, uid)
	} else if err != nil {
		return err
	}
	m.Box.Say("Copied %s: %d files, %s, with equal checksums.", v.key(), t.files, printable.Bytes(t.bytes))
	if t.devices+t.lostAttributes > 0 {
		m.Box.Say("Left out there: %d device files, and %d extended attributes that this disk does not take.", t.devices, t.lostAttributes)
	}
	return nil
}

// stream passes the output of a script to read, which gets the script's failure in place of the end.
func (m *Move) stream(ctx context.Context, pod *corev1.Pod, script string, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(m.exec(ctx, pod, script, w))
	}()
	err := read(r)
	cancel()
	r.Close()
	<-done
	return err
}

func (m *Move) exec(ctx context.Context, pod *corev1.Pod, script string, stdout io.Writer) error {
	url := m.Source.CoreV1().RESTClient().Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("exec").
		VersionedParams(&corev1.PodExecOptions{Container: "reader", Command: []string{"sh", "-c", script}, Stdout: true, Stderr: true}, scheme.ParameterCodec).URL()
	websocket, errWebSocket := remotecommand.NewWebSocketExecutor(m.Source.config, http.MethodGet, url.String())
	spdy, errSPDY := remotecommand.NewSPDYExecutor(m.Source.config, http.MethodPost, url)
	if err := errors.Join(errWebSocket, errSPDY); err != nil {
		return err
	}
	executor, err := remotecommand.NewFallbackExecutor(websocket, spdy, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	})
	if err != nil {
		return err
	}
	stderr := &headBuffer{}
	if err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdout: stdout, Stderr: stderr}); err != nil {
		// Not wrapped: an io.EOF from the connection must not pass for the end of the output.
		return fmt.Errorf("%s (%v)", strings.Join(strings.Fields(cmp.Or(stderr.String(), "pod "+pod.Name)), " "), err)
	}
	return nil
}

// headBuffer keeps the beginning of an output. An executor that was canceled may still write to it.
type headBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (b *headBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p[:min(len(p), 400-len(b.text))]...)
	return len(p), nil
}

func (b *headBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.text)
}
