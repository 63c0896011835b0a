package podcertificate

import (
	"context"
	"encoding/pem"
	"fmt"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
)

// certificate is an issued certificate. Its times are those of the node's clock.
type certificate struct {
	Credentials
	refreshAt, notAfter time.Time
}

// refusal is the condition Denied or Failed of a request.
type refusal struct {
	metav1.Condition
	request string
}

func (r *refusal) Error() string {
	what := "failed"
	if r.Type == certificatesv1.PodCertificateRequestConditionTypeDenied {
		what = "denied"
	}
	return fmt.Sprintf("PodCertificateRequest was permanently %s: reason=%q message=%q", what, r.Reason, r.Message)
}

func (r *refusal) event() string {
	what := "failed"
	if r.Type == certificatesv1.PodCertificateRequestConditionTypeDenied {
		what = "was denied"
	}
	return fmt.Sprintf("PodCertificateRequest %s %s, reason=%q, message=%q", r.request, what, r.Reason, r.Message)
}

// request creates a request and waits for its answer.
func (p *projection) request(ctx context.Context, k key) (certificate, error) {
	r, err := p.create(ctx, k)
	if err != nil {
		return certificate{}, fmt.Errorf("create a PodCertificateRequest: %w", err)
	}
	// The node's clock may be wrong, so times are taken relative to the creation.
	created, now := r.CreationTimestamp.Time, time.Now()
	local := func(t *metav1.Time) time.Time { return now.Add(t.Sub(created)) }
	if r, err = p.awaitAnswer(ctx, r); err != nil {
		return certificate{}, err
	}
	if c := answer(r); c.Type != certificatesv1.PodCertificateRequestConditionTypeIssued {
		return certificate{}, &refusal{*c, r.Namespace + "/" + r.Name}
	}
	return certificate{
		Key: k.pem, Chain: onlyCertificates(r.Status.CertificateChain),
		refreshAt: local(r.Status.BeginRefreshAt), notAfter: local(r.Status.NotAfter),
	}, nil
}

func (p *projection) create(ctx context.Context, k key) (*certificatesv1.PodCertificateRequest, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	client, pod := p.m.cfg.Client, p.pod
	node, err := p.m.cfg.Node()
	if err != nil {
		return nil, err
	}
	account, err := client.CoreV1().ServiceAccounts(pod.Namespace).Get(ctx, pod.Spec.ServiceAccountName, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return client.CertificatesV1().PodCertificateRequests(pod.Namespace).Create(ctx, &certificatesv1.PodCertificateRequest{
		GenerateName: "req-", Namespace: pod.Namespace,
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID}},
		Spec: certificatesv1.PodCertificateRequestSpec{
			SignerName: p.spec.SignerName, MaxExpirationSeconds: p.spec.MaxExpirationSeconds, UnverifiedUserAnnotations: p.spec.UserAnnotations,
			PodName: pod.Name, PodUID: pod.UID, ServiceAccountName: account.Name, ServiceAccountUID: account.UID,
			NodeName: types.NodeName(node.Name), NodeUID: node.UID, StubPKCS10Request: k.proof,
		},
	}, metav1.CreateOptions{})
}

// awaitAnswer returns r with the signer's answer. It fails if r is deleted first, which is what
// happens to a request that nobody answers.
func (p *projection) awaitAnswer(ctx context.Context, r *certificatesv1.PodCertificateRequest) (*certificatesv1.PodCertificateRequest, error) {
	requests := p.m.cfg.Client.CertificatesV1().PodCertificateRequests(r.Namespace)
	// Nodes may only watch with their name in the selector.
	selector := fields.SelectorFromSet(fields.Set{"spec.nodeName": string(r.Spec.NodeName), metav1.ObjectNameField: r.Name}).String()
	for delay := time.Second; answer(r) == nil; delay = min(2*delay, maxRetryDelay) {
		if w, err := requests.Watch(ctx, metav1.ListOptions{FieldSelector: selector, ResourceVersion: r.ResourceVersion}); err == nil {
			if answered := nextAnswer(ctx, w, r.UID); answered != nil {
				return answered, nil
			}
		}
		if !sleep(ctx, delay) {
			return nil, ctx.Err()
		}
		switch current, err := requests.Get(ctx, r.Name, metav1.GetOptions{}); {
		case err == nil && current.UID == r.UID:
			r = current
		case err == nil, apierrors.IsNotFound(err), apierrors.IsForbidden(err): // a node may only get what exists
			return nil, fmt.Errorf("PodCertificateRequest %s/%s was deleted without an answer from the signer %s", r.Namespace, r.Name, r.Spec.SignerName)
		}
	}
	return r, nil
}

// nextAnswer returns the request when it is answered, or nil if it is deleted or the watch ends.
func nextAnswer(ctx context.Context, w watch.Interface, uid types.UID) *certificatesv1.PodCertificateRequest {
	defer w.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case e := <-w.ResultChan():
			switch r, ok := e.Object.(*certificatesv1.PodCertificateRequest); {
			case !ok:
				return nil
			case r.UID != uid:
			case answer(r) != nil:
				return r
			case e.Type == watch.Deleted:
				return nil
			}
		}
	}
}

// answer returns the condition Issued, Denied or Failed. The API server accepts at most one, and no others.
func answer(r *certificatesv1.PodCertificateRequest) *metav1.Condition {
	if len(r.Status.Conditions) == 0 {
		return nil
	}
	return &r.Status.Conditions[0]
}

// onlyCertificates removes the headers of PEM blocks and the text between them.
func onlyCertificates(chain string) (text []byte) {
	for block, rest := pem.Decode([]byte(chain)); block != nil; block, rest = pem.Decode(rest) {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})...)
	}
	return text
}
