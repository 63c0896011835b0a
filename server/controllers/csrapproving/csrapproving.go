// Package csrapproving approves or denies certificate requests from nodes.
//
// A node has one key for the lifetime of its data directory. When a machine first joins with a
// name, its key is recorded. Until the Node is deleted, certificates with this name are issued only
// for this key. So another machine cannot take over the name of an existing node, and a machine
// that returns with its data needs no token.
//
//	token ─► client certificate ─► system:node:NAME ─► serving certificate
//	         name is free, or key                       own name, own addresses
//	         matches the record
//
// Other requests are ignored. Package csrsigning signs the approved requests.
package csrapproving

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	certificatesv1 "k8s.io/api/certificates/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/utils/clock"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/internal/pki"
	"skiff/internal/protocol/handover"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/csr"
)

// Reasons of a Denied condition.
const (
	// ReasonNameTaken means that the name belongs to another machine.
	ReasonNameTaken = "NodeNameTaken"
	// ReasonRevoked means that an administrator revoked the machine's certificates.
	ReasonRevoked = "NodeRevoked"
	// ReasonNames means that the request for a serving certificate contains names or addresses that
	// do not belong to the node.
	ReasonNames = "NodeNamesRefused"
)

// Config configures the names and addresses that no node may use.
type Config struct {
	// ServerNames returns the names and addresses of all API servers. A node with a certificate for
	// one of them could impersonate an API server.
	ServerNames func(context.Context) (pki.Names, error)
	// IsServer reports whether a name is that of a server or a witness. Nodes with such a name are trusted.
	IsServer func(name string) bool
	// ServiceCIDRs and ClusterCIDRs are the address ranges of services and pods.
	ServiceCIDRs, ClusterCIDRs []netip.Prefix
	// NodeAt returns the node that is connected from an address, or "" if there is none.
	NodeAt func(netip.Addr) string
}

// New returns the controller that approves and denies requests. Its keys are the requests' names.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock, cfg Config) reconcile.Controller {
	r := &reconciler{
		Config: cfg, client: client, clock: clk, nodes: f.Nodes().Lister(),
		keys: records{client: client, clock: clk},
	}
	return csr.NewController("node-approval", f.CertificateSigningRequests(), r.reconcile)
}

type reconciler struct {
	Config
	client kubernetes.Interface
	clock  clock.PassiveClock
	nodes  corelisters.NodeLister
	keys   records
}

// decision is the result of evaluating a request. The zero value means that the request is ignored.
type decision struct {
	condition certificatesv1.RequestConditionType
	reason    string
	message   string
}

func approved(message string) decision {
	return decision{certificatesv1.CertificateApproved, "AutoApproved", message}
}

func denied(reason, format string, args ...any) decision {
	return decision{certificatesv1.CertificateDenied, reason, fmt.Sprintf(format, args...)}
}

func (r *reconciler) reconcile(ctx context.Context, cached *certificatesv1.CertificateSigningRequest) (reconcile.Result, error) {
	if len(cached.Status.Certificate) > 0 || len(cached.Status.Conditions) > 0 {
		return reconcile.Result{}, nil
	}
	v, err := r.decide(ctx, cached)
	if err != nil {
		return reconcile.Result{}, fmt.Errorf("evaluate certificate request %s: %w", cached.Name, err)
	}
	if v == (decision{}) {
		return reconcile.Result{}, nil
	}
	request := cached.DeepCopy()
	csr.AddCondition(request, v.condition, v.reason, v.message, r.clock.Now())
	if request.Spec.SignerName == certificatesv1.KubeAPIServerClientKubeletSignerName {
		ctx = identity.With(ctx, identity.Account("certificate-controller")) // upstream approves only these
	}
	if _, err := r.client.CertificatesV1().CertificateSigningRequests().UpdateApproval(ctx, request.Name, request, metav1.UpdateOptions{}); err != nil {
		return reconcile.Result{}, fmt.Errorf("update the approval of certificate request %s: %w", request.Name, err)
	}
	return reconcile.Result{}, nil
}

func (r *reconciler) decide(ctx context.Context, request *certificatesv1.CertificateSigningRequest) (decision, error) {
	req, err := csr.Parse(request)
	if err != nil {
		return decision{}, nil //nolint:nilerr // validation lets no such request in
	}
	switch request.Spec.SignerName {
	case certificatesv1.KubeAPIServerClientKubeletSignerName:
		if csr.ValidateKubeletClient(req, request.Spec.Usages) == nil {
			return r.decideClient(ctx, request, req)
		}
	case certificatesv1.KubeletServingSignerName:
		// Only the node itself may request its serving certificate.
		own := request.Spec.Username == req.Subject.CommonName && slices.Contains(request.Spec.Groups, csr.NodeGroup)
		if own && csr.ValidateKubeletServing(req, request.Spec.Usages) == nil {
			return r.decideServing(ctx, req)
		}
	}
	return decision{}, nil
}

// decideClient evaluates a request for a client certificate. It checks upstream's permissions:
// selfnodeclient for renewals, nodeclient for all other requests.
func (r *reconciler) decideClient(ctx context.Context, request *certificatesv1.CertificateSigningRequest, req *x509.CertificateRequest) (decision, error) {
	renewal := request.Spec.Username == req.Subject.CommonName
	permission := "nodeclient"
	if renewal {
		permission = "selfnodeclient"
	}
	ok, err := r.allowed(ctx, request, permission)
	if err != nil || !ok {
		return decision{}, err
	}
	if node := handover.TokenNode(request.Spec.Groups); node != "" {
		if v, err := r.handOver(ctx, node, req); err != nil || v != (decision{}) {
			return v, err
		}
	}
	if v, err := r.claim(ctx, req, renewal); err != nil || v != (decision{}) {
		return v, err
	}
	if renewal {
		return approved("The node is renewing its client certificate."), nil
	}
	return approved("The node name is free or belongs to this key."), nil
}

// claim returns the zero decision if the name belongs to the request's key.
func (r *reconciler) claim(ctx context.Context, req *x509.CertificateRequest, renewal bool) (decision, error) {
	name := strings.TrimPrefix(req.Subject.CommonName, csr.NodeUserPrefix)
	if why, err := r.reserved(ctx, name); err != nil {
		return decision{}, err
	} else if why != "" {
		return denied(ReasonNameTaken, "%s, choose another --node-name", why), nil
	}
	return r.keys.claim(ctx, name, req.PublicKey, renewal)
}
