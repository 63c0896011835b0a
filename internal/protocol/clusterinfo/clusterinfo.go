// Package clusterinfo defines what a node must know about its cluster before it can run pods. A
// server stores it in the ConfigMap kube-system/skiff-cluster. Agents watch that, and keep a copy
// for starts without a server.
//
//	cm, err := client.CoreV1().ConfigMaps(clusterinfo.Namespace).Get(ctx, clusterinfo.Name, metav1.GetOptions{})
//	info, err := clusterinfo.FromConfigMap(cm)
package clusterinfo

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/texts"
)

// Namespace and Name identify the ConfigMap. DNSName is another ConfigMap in that namespace, in
// which users configure the nodes' DNS; see package proxy/dns.
const (
	Namespace = metav1.NamespaceSystem
	Name      = "skiff-cluster"
	DNSName   = "skiff-dns"
)

// CauseNodeKey is the cause in the Status with which a server rejects a node's certificate: the
// node's name is registered for another key, or not registered. A new token does not help.
const CauseNodeKey metav1.CauseType = "NodeKey"

// LeavePath is the path at which a node leaves the cluster for good (POST with its certificate). Its
// Node is deleted, and its key is no longer accepted, not even with a token.
const LeavePath = "/skiff/v1/leave"

// Info is the information that all nodes of a cluster share.
type Info struct {
	// ClusterCIDRs are the address ranges of pods, ServiceCIDRs the ones of services.
	ClusterCIDRs, ServiceCIDRs []netip.Prefix
	// AddedServiceCIDRs are further ranges of services, from ServiceCIDR objects. They change while
	// nodes run.
	AddedServiceCIDRs []netip.Prefix
	// ClusterDNS are the service addresses at which the nodes answer DNS queries; none if another
	// program provides the cluster's DNS.
	ClusterDNS []netip.Addr
	// PodDNS are the service addresses to which pods send DNS queries, whatever program answers
	// there.
	PodDNS []netip.Addr
	// ClusterDomain is the domain of the cluster's DNS names.
	ClusterDomain string
	// Overlay is how pods of different nodes reach each other.
	Overlay string
	// DisablePodNetwork and DisableProxy leave the pod network and services to other programs.
	DisablePodNetwork, DisableProxy bool
	// NodeMonitorGracePeriod is how long a node counts as alive after a heartbeat. Nodes send
	// heartbeats four times as often. 0 lets the node choose.
	NodeMonitorGracePeriod time.Duration
	// ImageFallback lets containers with the pull policy Always start with the image on their node while its registry is
	// unavailable.
	ImageFallback bool
	// Servers are the URLs of the API servers, https://HOST:PORT.
	Servers []string
	// FloatingURL is the URL of the floating address at which one of them answers, "" if there is none.
	FloatingURL string
	// ClientCA is the CA bundle (PEM) with which a node verifies clients of its API.
	ClientCA []byte
	// ServerCA and KubeletCA are the CA bundles for the certificates of the API servers and of the
	// nodes' own APIs. In each bundle, the CA that currently signs is first. Servers of earlier
	// versions provide neither.
	ServerCA, KubeletCA []byte
	// Authorities changes with each CA rotation; "" means the cluster's first CAs. Nodes use it to
	// report which CAs they have (AuthoritiesAnnotation).
	Authorities string
}

// noOverlay is the Overlay with which Skiff routes nothing.
const noOverlay = "none"

// ActiveOverlay returns the overlay that nodes run, which is a part of the built-in pod network.
func (i Info) ActiveOverlay() string {
	if i.DisablePodNetwork {
		return noOverlay
	}
	return i.Overlay
}

// Masquerades reports whether nodes hide the addresses of pods from the outside. That is up to whoever routes them.
func (i Info) Masquerades() bool { return i.ActiveOverlay() != noOverlay }

// Distrusts reports whether a CA for clients or servers in earlier is missing in i.
func (i Info) Distrusts(earlier Info) bool {
	trusted := string(i.ClientCA) + string(i.ServerCA)
	for ca := range strings.SplitSeq(string(earlier.ClientCA)+string(earlier.ServerCA), "-----BEGIN") {
		if !strings.Contains(trusted, ca) {
			return true
		}
	}
	return false
}

// AuthoritiesAnnotation is the annotation with which a Node reports the Info.Authorities that it
// has adopted.
const AuthoritiesAnnotation = "skiff/authorities"

// The keys of the ConfigMap's data. Lists are separated by commas.
const (
	keyClusterCIDRs  = "cluster-cidr"
	keyServiceCIDRs  = "service-cidr"
	keyAddedCIDRs    = "added-service-cidr"
	keyClusterDNS    = "cluster-dns"
	keyPodDNS        = "pod-dns"
	keyClusterDomain = "cluster-domain"
	keyOverlay       = "overlay"
	keyNodeLease     = "node-lease"
	keyImageFallback = "image-pull-fallback"
	keyNoPodNetwork  = "disable-pod-network"
	keyNoProxy       = "disable-proxy"
	keyServers       = "servers"
	keyFloatingURL   = "floating-url"
	keyClientCA      = "client-ca"
	keyServerCA      = "server-ca"
	keyKubeletCA     = "kubelet-serving-ca"
	keyAuthorities   = "authorities"
)

// ConfigMap returns i as a ConfigMap.
func (i Info) ConfigMap() *corev1.ConfigMap {
	cm := &corev1.ConfigMap{
		Namespace: Namespace, Name: Name,
		Data: map[string]string{
			keyClusterCIDRs:  texts.Join(i.ClusterCIDRs),
			keyServiceCIDRs:  texts.Join(i.ServiceCIDRs),
			keyClusterDNS:    texts.Join(i.ClusterDNS),
			keyPodDNS:        texts.Join(i.PodDNS),
			keyClusterDomain: i.ClusterDomain,
			keyOverlay:       i.Overlay,
			keyNodeLease:     i.NodeMonitorGracePeriod.String(),
			keyServers:       strings.Join(i.Servers, ","),
			keyClientCA:      string(i.ClientCA),
		},
	}
	for key, value := range map[string]string{
		keyServerCA: string(i.ServerCA), keyKubeletCA: string(i.KubeletCA), keyAuthorities: i.Authorities, keyAddedCIDRs: texts.Join(i.AddedServiceCIDRs),
		keyFloatingURL: i.FloatingURL,
	} {
		if value != "" {
			cm.Data[key] = value
		}
	}
	for key, on := range map[string]bool{keyImageFallback: i.ImageFallback, keyNoPodNetwork: i.DisablePodNetwork, keyNoProxy: i.DisableProxy} {
		if on {
			cm.Data[key] = "true"
		}
	}
	return cm
}

// FromConfigMap parses the result of ConfigMap. The error names all missing and invalid keys.
func FromConfigMap(cm *corev1.ConfigMap) (Info, error) {
	r := reader{data: cm.Data}
	i := Info{
		ClusterCIDRs: list(&r, keyClusterCIDRs, netip.ParsePrefix),
		ServiceCIDRs: list(&r, keyServiceCIDRs, netip.ParsePrefix),
		ClusterDNS:   list(&r, keyClusterDNS, netip.ParseAddr),
		PodDNS:       list(&r, keyPodDNS, netip.ParseAddr),
		// Without a domain, names of services would be looked up in the root zone.
		ClusterDomain:          r.required(keyClusterDomain),
		Overlay:                cm.Data[keyOverlay],
		NodeMonitorGracePeriod: r.duration(keyNodeLease),
		Servers:                list(&r, keyServers, checkServer),
		ClientCA:               []byte(r.required(keyClientCA)),
		ServerCA:               optional(cm.Data[keyServerCA]),
		KubeletCA:              optional(cm.Data[keyKubeletCA]),
		ImageFallback:          cm.Data[keyImageFallback] == "true",
		DisablePodNetwork:      cm.Data[keyNoPodNetwork] == "true",
		DisableProxy:           cm.Data[keyNoProxy] == "true",
		FloatingURL:            cm.Data[keyFloatingURL],
		Authorities:            cm.Data[keyAuthorities],
		AddedServiceCIDRs:      list(&r, keyAddedCIDRs, netip.ParsePrefix),
	}
	if _, err := checkServer(i.FloatingURL); err != nil && i.FloatingURL != "" {
		r.bad(keyFloatingURL, err)
	}
	if len(i.Servers) == 0 {
		r.bad(keyServers, errors.New("is missing"))
	}
	for key, bundle := range map[string][]byte{keyClientCA: i.ClientCA, keyServerCA: i.ServerCA, keyKubeletCA: i.KubeletCA} {
		if len(bundle) == 0 {
			continue // missing required keys are reported above
		}
		if err := checkBundle(bundle); err != nil {
			r.bad(key, err)
		}
	}
	if err := errors.Join(r.errs...); err != nil {
		return Info{}, err
	}
	return i, nil
}

// optional returns nil for a missing key.
func optional(text string) []byte {
	if text == "" {
		return nil
	}
	return []byte(text)
}

// Equal reports whether i and other have the same content.
func (i Info) Equal(other Info) bool {
	return maps.Equal(i.ConfigMap().Data, other.ConfigMap().Data)
}

// reader collects the errors in a ConfigMap's data.
type reader struct {
	data map[string]string
	errs []error
}

func (r *reader) bad(key string, err error) {
	r.errs = append(r.errs, fmt.Errorf("ConfigMap %s/%s: %s: %w", Namespace, Name, key, err))
}

func (r *reader) required(key string) string {
	if r.data[key] == "" {
		r.bad(key, errors.New("is missing"))
	}
	return r.data[key]
}

// duration returns 0 for a missing key, because earlier versions do not write it.
func (r *reader) duration(key string) time.Duration {
	if r.data[key] == "" {
		return 0
	}
	d, err := time.ParseDuration(r.data[key])
	if err != nil || d < 0 {
		r.bad(key, fmt.Errorf("%q is not a duration like 40s", r.data[key]))
	}
	return d
}

func list[T any](r *reader, key string, parse func(string) (T, error)) (values []T) {
	if r.data[key] == "" {
		return nil
	}
	for text := range strings.SplitSeq(r.data[key], ",") {
		v, err := parse(strings.TrimSpace(text))
		if err != nil {
			r.bad(key, err)
			continue
		}
		values = append(values, v)
	}
	return values
}

func checkServer(s string) (string, error) {
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "https" {
		return "", fmt.Errorf("%q is not an address like https://HOST:6443", s)
	}
	if _, _, err := net.SplitHostPort(u.Host); err != nil {
		return "", fmt.Errorf("%q: %w", s, err)
	}
	return s, nil
}

func checkBundle(bundle []byte) error {
	for n, rest := 0, bundle; ; n++ {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			if n == 0 {
				return errors.New("contains no certificate")
			}
			return nil
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return err
		}
	}
}
