package image

import (
	"context"
	"net/http"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/kube/apiclient"
	"skiff/internal/protocol/imageshare"
	"skiff/runtime/cri"
	fakert "skiff/runtime/cri/fake"
)

// sharingRuntime uses the pull in the context like the embedded runtime.
type sharingRuntime struct {
	cri.Images
	// private is true if it has credentials of its own.
	private bool
}

func (r sharingRuntime) PullImage(ctx context.Context, req *runtimeapi.PullImageRequest) (*runtimeapi.PullImageResponse, error) {
	peers := imageshare.FromContext(ctx)
	if _, found := peers.Find(ctx, "linux/arm64", imageshare.NotAsked); !found {
		peers.Resolved(ctx, "linux/arm64", "sha256:1", false)
	}
	if r.private {
		peers.SetPrivate()
	}
	return r.Images.PullImage(ctx, req)
}

// TestAccessAfterPull checks to whom a node offers the images that it has pulled.
func TestAccessAfterPull(t *testing.T) {
	const name = "x.org/app:1"
	tried := &corev1.Secret{Type: corev1.SecretTypeDockercfg, Data: map[string][]byte{corev1.DockerConfigKey: []byte(`{"x.org":{"username":"u","password":"p"}}`)}}
	withSecret := imageshare.Access{Secrets: PullSecrets(name, []*corev1.Secret{tried})}
	other := imageshare.Secret{Name: "other", Hash: "1"}
	found := imageshare.Answer{Holders: []string{"two"}}
	for what, test := range map[string]struct {
		answer            imageshare.Answer
		secrets           []*corev1.Secret
		private, external bool
		policy            corev1.PullPolicy
		verify            Policy
		want              imageshare.Access
	}{
		"anonymous":                  {want: imageshare.Access{Public: true}},
		"the node's credentials":     {private: true},
		"external runtime":           {external: true, answer: found},
		"Secret":                     {secrets: []*corev1.Secret{tried}, want: withSecret},
		"import of another node":     {secrets: []*corev1.Secret{tried}, answer: found, want: imageshare.Access{Public: true}},
		"pull policy Always":         {secrets: []*corev1.Secret{tried}, answer: found, policy: corev1.PullAlways, want: withSecret},
		"imports are not trusted":    {secrets: []*corev1.Secret{tried}, answer: found, verify: AlwaysVerify, want: withSecret},
		"granted for another Secret": {secrets: []*corev1.Secret{tried}, answer: imageshare.Answer{Holders: found.Holders, Secret: &other}, want: imageshare.Access{Secrets: []imageshare.Secret{other}}},
	} {
		var images cri.Images = fakert.New(fakert.Options{Registry: []string{name}})
		if !test.external {
			images = sharingRuntime{images, test.private}
		}
		server := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { imageshare.Reply(w, test.answer) })
		m := New(images, record.NewFakeRecorder(10), Config{
			Verification: Verification{Policy: test.verify}, Peers: &imageshare.Client{Transport: apiclient.NewTransport(server, nil)},
		})
		img, err := m.Ensure(t.Context(), Request{Pod: &corev1.Pod{}, Image: name, Policy: test.policy, Secrets: test.secrets})
		if got := m.Access("x.org/app", img.GetId()); err != nil || !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %+v, %v, want %+v", what, got, err, test.want)
		}
	}
}
