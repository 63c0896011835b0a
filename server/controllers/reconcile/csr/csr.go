// Package csr contains common code for the controllers that approve and sign certificate signing
// requests, including the rules of upstream's signers for nodes.
package csr

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	certificatesinformers "k8s.io/client-go/informers/certificates/v1"

	"skiff/server/controllers/reconcile"
)

// Prefix of the nodes' user names, and their group.
const (
	NodeUserPrefix = "system:node:"
	NodeGroup      = "system:nodes"
)

var (
	errOrganization = errors.New("subject organization is not system:nodes")
	errCommonName   = errors.New("subject common name does not begin with system:node:")
)

// NewController returns a controller that calls handle with each existing request. Its keys are the
// requests' names. The request belongs to the cache and is read-only.
func NewController(name string, csrs certificatesinformers.CertificateSigningRequestInformer,
	handle func(context.Context, *certificatesv1.CertificateSigningRequest) (reconcile.Result, error)) reconcile.Controller {
	lister := csrs.Lister()
	return reconcile.Controller{
		Name:    name,
		Sources: []reconcile.Source{reconcile.For(csrs.Informer())},
		Reconciler: reconcile.Func(func(ctx context.Context, key string) (reconcile.Result, error) {
			request, err := lister.Get(key)
			if err != nil {
				return reconcile.Result{}, reconcile.IgnoreNotFound(err)
			}
			return handle(ctx, request)
		}),
	}
}

// AddCondition adds a condition with status True to a request.
func AddCondition(r *certificatesv1.CertificateSigningRequest, t certificatesv1.RequestConditionType, reason, message string, at time.Time) {
	now := metav1.NewTime(at)
	r.Status.Conditions = append(r.Status.Conditions, certificatesv1.CertificateSigningRequestCondition{
		Type: t, Status: corev1.ConditionTrue, Reason: reason, Message: message, LastUpdateTime: now, LastTransitionTime: now,
	})
}

// HasCondition reports whether a request has a condition.
func HasCondition(r *certificatesv1.CertificateSigningRequest, t certificatesv1.RequestConditionType) bool {
	return slices.ContainsFunc(r.Status.Conditions, func(c certificatesv1.CertificateSigningRequestCondition) bool { return c.Type == t })
}

// Parse returns the parsed request after verifying its signature.
func Parse(r *certificatesv1.CertificateSigningRequest) (*x509.CertificateRequest, error) {
	block, _ := pem.Decode(r.Spec.Request)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, errors.New("PEM block type must be CERTIFICATE REQUEST")
	}
	req, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	return req, req.CheckSignature()
}

// ValidateKubeletClient checks the rules of kubernetes.io/kube-apiserver-client-kubelet.
func ValidateKubeletClient(req *x509.CertificateRequest, u []certificatesv1.KeyUsage) error {
	switch {
	case !slices.Equal(req.Subject.Organization, []string{NodeGroup}):
		return errOrganization
	case len(req.DNSNames) > 0:
		return errors.New("DNS subjectAltNames are not allowed")
	case len(req.EmailAddresses) > 0:
		return errors.New("Email subjectAltNames are not allowed") //nolint:staticcheck // upstream's text
	case len(req.IPAddresses) > 0:
		return errors.New("IP subjectAltNames are not allowed")
	case len(req.URIs) > 0:
		return errors.New("URI subjectAltNames are not allowed")
	case !strings.HasPrefix(req.Subject.CommonName, NodeUserPrefix):
		return errCommonName
	}
	return validateUsages(u, certificatesv1.UsageClientAuth)
}

// ValidateKubeletServing checks the rules of kubernetes.io/kubelet-serving.
func ValidateKubeletServing(req *x509.CertificateRequest, u []certificatesv1.KeyUsage) error {
	switch {
	case !slices.Equal(req.Subject.Organization, []string{NodeGroup}):
		return errOrganization
	case len(req.DNSNames) == 0 && len(req.IPAddresses) == 0:
		return errors.New("DNS or IP subjectAltName is required")
	case len(req.EmailAddresses) > 0:
		return errors.New("Email subjectAltNames are not allowed") //nolint:staticcheck // upstream's text
	case len(req.URIs) > 0:
		return errors.New("URI subjectAltNames are not allowed")
	}
	if err := validateUsages(u, certificatesv1.UsageServerAuth); err != nil {
		return err
	}
	if !strings.HasPrefix(req.Subject.CommonName, NodeUserPrefix) {
		return errCommonName
	}
	return nil
}

// validateUsages checks that the usages are auth, digital signature and optionally key
// encipherment, which only RSA keys need.
func validateUsages(have []certificatesv1.KeyUsage, auth certificatesv1.KeyUsage) error {
	want := []certificatesv1.KeyUsage{auth, certificatesv1.UsageDigitalSignature, certificatesv1.UsageKeyEncipherment}
	slices.Sort(want)
	got := slices.Clone(have)
	slices.Sort(got)
	got = slices.Compact(got)
	without := slices.DeleteFunc(slices.Clone(want), func(u certificatesv1.KeyUsage) bool { return u == certificatesv1.UsageKeyEncipherment })
	if !slices.Equal(got, want) && !slices.Equal(got, without) {
		return fmt.Errorf("usages did not match %v", want)
	}
	return nil
}
