package offline

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/objects"
	"skiff/agent/kubelet/pod"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/csi"
)

func needy(name string) *corev1.Pod {
	p, class := newPod(name), "fast"
	p.Spec.RuntimeClassName = &class
	p.Spec.Containers = []corev1.Container{{EnvFrom: []corev1.EnvFromSource{
		{ConfigMapRef: &corev1.ConfigMapEnvSource{Name: "cm"}},
		{ConfigMapRef: &corev1.ConfigMapEnvSource{Name: "optional"}},
		{SecretRef: &corev1.SecretEnvSource{Name: "secret"}},
	}}}
	p.Spec.Volumes = []corev1.Volume{{Name: "data", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "claim"}}}
	return p
}

// newNeeds returns a server with all objects that needy pods refer to.
func newNeeds() *server {
	meta := func(name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID(name), ResourceVersion: "1"}
	}
	return newServer(needy("a"),
		&corev1.ConfigMap{ObjectMeta: meta("cm"), Data: map[string]string{"k": "v"}},
		&corev1.Secret{ObjectMeta: meta("secret"), Data: map[string][]byte{"k": []byte("much too secret for a disk")}},
		&corev1.PersistentVolumeClaim{ObjectMeta: meta("claim"), Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv"}},
		&corev1.PersistentVolume{Name: "pv", Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{
			CSI: &corev1.CSIPersistentVolumeSource{Driver: "csi", NodePublishSecretRef: &corev1.SecretReference{Namespace: "drivers", Name: "login"}},
		}}},
		&storagev1.CSIDriver{Name: "csi"},
		&corev1.Secret{Namespace: "drivers", Name: "login"},
		&nodev1.RuntimeClass{Name: "fast", Handler: "crun"},
	)
}

// tokens returns a new token for each request while the server is up.
type tokens struct {
	s *server
	n int
}

func (t *tokens) CreateToken(_ context.Context, _, _ string, req *authenticationv1.TokenRequest) (*authenticationv1.TokenRequest, error) {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.s.why != nil {
		return nil, t.s.why
	}
	t.n++
	resp := req.DeepCopy()
	resp.Status.Token = []string{"", "first token", "second token"}[t.n]
	return resp, nil
}

// pieces reads the objects that a pod needs, like the kubelet.
type pieces struct {
	source *objects.Watched
	tokens volume.Tokens
	claims volume.Claims
	class  pod.RuntimeClasses
	csi    csi.Reader
	told   int
}

func (b *box) pieces(s *server, k *tokens) *pieces {
	p := &pieces{
		source: objects.NewWatched(s, b.store, slog.New(slog.DiscardHandler)), tokens: b.store.Tokens(k),
		claims: b.store.Claims(volume.ClientClaims(s)), class: b.store.RuntimeClasses(pod.ClientRuntimeClasses(s)),
		csi: b.store.CSIReader(csi.ClientReader(s)),
	}
	p.source.OnChange(func([]types.UID) { p.told++ })
	b.t.Cleanup(p.source.Close)
	return p
}

func request(p *corev1.Pod) *authenticationv1.TokenRequest {
	hour := int64(3600)
	return &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		ExpirationSeconds: &hour, BoundObjectRef: &authenticationv1.BoundObjectReference{Kind: "Pod", Name: p.Name, UID: p.UID},
	}}
}

// expect reads all objects and compares them with the expected values.
func (p *pieces) expect(t *testing.T, value, token string, life int64) {
	t.Helper()
	ctx := t.Context()
	cm, err := p.source.ConfigMap(ctx, "ns", "cm")
	if err != nil || cm.Data["k"] != value {
		t.Errorf("config map %v, %v, want %s", cm, err, value)
	}
	if _, err := p.source.ConfigMap(ctx, "ns", "optional"); !apierrors.IsNotFound(err) {
		t.Errorf("an object that does not exist: %v", err)
	}
	secret, err := p.source.Secret(ctx, "ns", "secret")
	if err != nil || string(secret.Data["k"]) != "much too secret for a disk" {
		t.Errorf("secret %v, %v", secret, err)
	}
	got, err := p.tokens.CreateToken(ctx, "ns", "default", request(needy("a")))
	if err != nil || got.Status.Token != token || *got.Spec.ExpirationSeconds != life {
		t.Errorf("token %v, %v, want %s for %d s", got, err, token, life)
	}
	claim, err := p.claims.Claim(ctx, "ns", "claim")
	if err != nil || claim.Spec.VolumeName != "pv" {
		t.Errorf("claim %v, %v", claim, err)
	}
	if v, err := p.claims.Volume(ctx, "pv"); err != nil || v.Name != "pv" {
		t.Errorf("volume %v, %v", v, err)
	}
	if d, err := p.csi.CSIDriver(ctx, "csi"); err != nil || d.Name != "csi" {
		t.Errorf("CSI driver %v, %v", d, err)
	}
	if s, err := p.csi.Secret(ctx, "drivers", "login"); err != nil || s.Name != "login" {
		t.Errorf("secret of a volume: %v, %v", s, err)
	}
	if c, err := p.class.RuntimeClass(ctx, "fast"); err != nil || c.Handler != "crun" {
		t.Errorf("runtime class %v, %v", c, err)
	}
}

func TestWhatPodsNeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, s := newBox(t), newNeeds()
		k := &tokens{s: s}
		b.start(s)
		p := b.pieces(s, k)
		p.source.Track(needy("a"))
		synctest.Wait()
		p.expect(t, "v", "first token", 3600)
		p.source.Close()
		b.stop()
		data, err := os.ReadFile(filepath.Join(b.dir, fileName))
		if err != nil {
			t.Fatal(err)
		}
		for _, secret := range []string{"much too secret", "first token"} {
			if bytes.Contains(data, []byte(secret)) {
				t.Errorf("%q is on the disk", secret)
			}
		}

		s.fail(errRefused)
		b.start(s)
		p = b.pieces(s, k)
		p.source.Track(needy("a"))
		synctest.Wait()
		p.expect(t, "v", "first token", volume.SavedTokenSeconds)

		// The server is back with a new value. The pod must be notified immediately.
		cm := &corev1.ConfigMap{Namespace: "ns", Name: "cm", UID: "cm", ResourceVersion: "2", Data: map[string]string{"k": "w"}}
		if err := s.Tracker().Update(corev1.SchemeGroupVersion.WithResource("configmaps"), cm, "ns"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		s.fail(nil)
		synctest.Sleep(2 * longestPing)
		if p.told != 1 {
			t.Errorf("notified %d times of the changed config map", p.told)
		}
		p.expect(t, "w", "second token", 3600)
		p.source.Close()
		b.stop()

		// With another node's key, secrets cannot be read, but everything else can.
		s.fail(errRefused)
		b.key = nodeKey(t)
		b.start(s)
		b.expectPods("ns/a")
		p = b.pieces(s, k)
		if _, err := p.source.Secret(t.Context(), "ns", "secret"); !errors.Is(err, errRefused) {
			t.Errorf("a secret under the wrong key: %v", err)
		}
		if _, err := p.tokens.CreateToken(t.Context(), "ns", "default", request(needy("a"))); !errors.Is(err, errRefused) {
			t.Errorf("a token under the wrong key: %v", err)
		}
		if cm, err := p.source.ConfigMap(t.Context(), "ns", "cm"); err != nil || cm.Data["k"] != "w" {
			t.Errorf("config map %v, %v", cm, err)
		}
	})
}

// TestWhatNobodyNeeds checks that objects are deleted with the last pod that refers to them, also
// if the pod was deleted while the node was off.
func TestWhatNobodyNeeds(t *testing.T) {
	for _, off := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b, s := newBox(t), newNeeds()
			s.add(t, needy("b"))
			k := &tokens{s: s}
			b.start(s)
			p := b.pieces(s, k)
			p.source.Track(needy("a"))
			synctest.Wait()
			p.expect(t, "v", "first token", 3600)
			time.Sleep(lazily)
			all := []bucket{bucketConfig, bucketSecret, bucketToken, bucketClaim, bucketVolume, bucketClass, bucketDriver}
			kept := func() (out []bucket) {
				for _, in := range all {
					if keys, err := b.store.file.keys(in); err != nil || len(keys) > 0 {
						out = append(out, in)
					}
				}
				return out
			}
			if got := kept(); !slices.Equal(got, all) {
				t.Errorf("kept %v, want %v", got, all)
			}
			remove := func(name string) {
				if err := s.Tracker().Delete(podResource, "ns", name); err != nil {
					t.Fatal(err)
				}
			}
			if off {
				p.source.Close()
				b.stop()
				remove("a")
				remove("b")
				b.start(s)
			} else {
				remove("a")
				time.Sleep(lazily)
				// The other pod needs the same objects, except for the token.
				if got := kept(); len(got) != len(all)-1 || slices.Contains(got, bucketToken) {
					t.Errorf("kept %v for the other pod", got)
				}
				remove("b")
				p.source.Untrack("uid-a")
			}
			synctest.Sleep(lazily)
			if got := kept(); len(got) > 0 {
				t.Errorf("kept %v without any pods", got)
			}
		})
	}
}

func TestSealedInPlace(t *testing.T) {
	s, err := newSealer(nodeKey(t))
	if err != nil {
		t.Fatal(err)
	}
	here, there := slot{bucketSecret, "ns/a"}, slot{bucketSecret, "ns/b"}
	data := s.seal(here, []byte("value"))
	if got, err := s.unseal(here, data); err != nil || string(got) != "value" {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := s.unseal(there, data); err == nil {
		t.Errorf("a secret in another secret's slot was accepted: %q", got)
	}
	if bytes.Equal(data, s.seal(here, []byte("value"))) {
		t.Error("sealing a value twice gives the same result")
	}
}
