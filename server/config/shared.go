package config

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/clusterinfo"
	"skiff/proxy/overlay"
	"skiff/server/cluster/join"
)

// MergeClusterSettings copies the cluster-wide settings to c where the user has not set them. A
// value that the user has set must equal the cluster's. Only for settings that can change later may
// a server that has already joined have another value.
func (c *Config) MergeClusterSettings(m join.ServerJoinResponse, joining bool) error {
	if m.Store == "" {
		return nil
	}
	info, err := clusterinfo.FromConfigMap(&corev1.ConfigMap{Data: m.Cluster})
	if err != nil {
		return fmt.Errorf("read the cluster's settings: %w", err)
	}
	a := settingsMerge{unset: c.UnsetFlags}
	// A member may add a family to the ranges that the cluster had when it joined; see CheckRanges.
	a.canDiffer = !joining && clusterinfo.Extends(c.ClusterCIDRs, info.ClusterCIDRs)
	mergeList(&a, "cluster-cidr", &c.ClusterCIDRs, info.ClusterCIDRs)
	a.canDiffer = !joining && hasPrefix(c.ServiceCIDRs, info.ServiceCIDRs)
	mergeList(&a, "service-cidr", &c.ServiceCIDRs, info.ServiceCIDRs)
	a.canDiffer = !joining && hasPrefix(c.ClusterDNS, info.PodDNS)
	mergeList(&a, "cluster-dns", &c.ClusterDNS, info.PodDNS)
	if len(a.errs) == 0 {
		a.errs = append(a.errs, c.checkSameFamilies())
	}
	a.canDiffer = false
	mergeValue(&a, "cluster-domain", &c.ClusterDomain, info.ClusterDomain)
	a.canDiffer = !joining
	mergeValue(&a, "overlay", &c.Overlay, overlay.Mode(info.Overlay))
	mergeValue(&a, "node-monitor-grace-period", &c.NodeLoss.MonitorGrace, info.NodeMonitorGracePeriod)
	mergeList(&a, "external-ip-cidr", &c.ExternalIPCIDRs, m.ExternalIPCIDRs)
	mergeSeconds(&a, "default-not-ready-toleration-seconds", &c.NodeLoss.NotReady, m.NotReadySeconds)
	mergeSeconds(&a, "default-unreachable-toleration-seconds", &c.NodeLoss.Unreachable, m.UnreachableSeconds)
	c.mergeSharedSettings(&a, m.Settings)
	return errors.Join(a.errs...)
}

// settingsMerge compares the user's settings with the cluster's.
type settingsMerge struct {
	unset []string
	// canDiffer allows the user's value to differ from the cluster's.
	canDiffer bool
	errs      []error
}

func (s *settingsMerge) conflict(key string, has any) {
	if !s.canDiffer {
		s.errs = append(s.errs, fmt.Errorf("%s: the cluster uses %v, remove your setting", key, has))
	}
}

func mergeValue[T comparable](a *settingsMerge, key string, own *T, has T) {
	if slices.Contains(a.unset, key) {
		*own = has
	} else if *own != has {
		a.conflict(key, has)
	}
}

func mergeList[T comparable](a *settingsMerge, key string, own *[]T, has []T) {
	if slices.Contains(a.unset, key) {
		*own = has
	} else if !slices.Equal(*own, has) {
		a.conflict(key, has)
	}
}

func hasPrefix[T comparable](list, prefix []T) bool {
	return len(list) >= len(prefix) && slices.Equal(list[:len(prefix)], prefix)
}

// mergeSeconds keeps the user's value if the cluster reports none.
func mergeSeconds(a *settingsMerge, key string, own **int64, has *int64) {
	switch {
	case has == nil:
	case *own == nil || slices.Contains(a.unset, key):
		*own = has
	case **own != *has:
		a.conflict(key, *has)
	}
}

// setting must be the same on all servers of a cluster. Otherwise, another server could accept a
// user or an object that this one rejects.
type setting struct {
	// keys are the flags that set the value. The first one identifies it to other servers.
	keys []string
	// value points to the value. For settings that come from a file, it is the file's content.
	value any
}

func (c *Config) common() []setting {
	return []setting{
		{[]string{"load-balancer-pool"}, &c.LoadBalancerPools},
		{[]string{"api-address"}, &c.APIAddress},
		{[]string{"enable"}, &c.Enable},
		{[]string{"disable"}, &c.Disable},
		{[]string{"ingress-trusted-proxies"}, &c.Ingress.TrustedProxies},
		{[]string{"acme-email", "acme-server", "acme-ca-file", "acme-dns-webhook"}, &c.Ingress.ACME},
		{[]string{"anonymous-auth"}, &c.Authentication.Anonymous},
		{[]string{"authentication-config"}, &c.Authentication.Text},
		{[]string{
			"oidc-issuer-url", "oidc-client-id", "oidc-ca-file", "oidc-username-claim", "oidc-username-prefix", "oidc-groups-claim",
			"oidc-groups-prefix", "oidc-required-claim", "oidc-signing-algs",
		}, &c.Authentication.OIDC},
		{[]string{"service-account-issuer"}, &c.Authentication.AccountIssuers},
		{[]string{"service-account-jwks-uri"}, &c.Authentication.JWKSURI},
		{[]string{"service-account-max-token-expiration"}, &c.Authentication.MaxTokenExpiration},
		{[]string{"authorization-config"}, &c.Authorization.Text},
		{[]string{"enable-admission-plugins"}, &c.Admission.Enable},
		{[]string{"disable-admission-plugins"}, &c.Admission.Disable},
		{[]string{"admission-control-config-file"}, &c.Admission.configurations},
		{[]string{"image-pull-fallback"}, &c.ImageFallback},
		{[]string{"pod-security"}, &c.Admission.PodSecurity},
		{[]string{"runtime-config"}, &c.API.RuntimeConfig},
	}
}

// SharedSettings returns the cluster-wide settings for servers that join.
func (c *Config) SharedSettings() map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	for _, s := range c.common() {
		if text, err := json.Marshal(s.value); err == nil { // plain data, always marshals
			all[s.keys[0]] = text
		}
	}
	return all
}

// SharedKeys returns the flags whose values a server that joins takes from its cluster.
func SharedKeys() []string {
	keys := []string{
		"cluster-cidr", "service-cidr", "cluster-dns", "cluster-domain", "overlay", "node-monitor-grace-period", "external-ip-cidr",
		"default-not-ready-toleration-seconds", "default-unreachable-toleration-seconds",
	}
	for _, s := range new(Config).common() {
		keys = append(keys, s.keys...)
	}
	return keys
}

// SharedFingerprints identifies the values of the cluster-wide settings, by their flags, so that servers can be compared.
func (c *Config) SharedFingerprints() map[string]string {
	all := map[string]string{}
	for key, text := range c.SharedSettings() {
		all[key] = fmt.Sprintf("%.6x", sha256.Sum256(text))
	}
	return all
}

// mergeSharedSettings copies the settings that the user has not set. Servers of earlier versions
// send none.
func (c *Config) mergeSharedSettings(a *settingsMerge, has map[string]json.RawMessage) {
	for _, s := range c.common() {
		key := s.keys[0]
		theirs, ok := has[key]
		if !ok {
			continue
		}
		left := !slices.ContainsFunc(s.keys, func(k string) bool { return !slices.Contains(a.unset, k) })
		own, err := json.Marshal(s.value)
		switch {
		case err == nil && left:
			err = json.Unmarshal(theirs, s.value)
		case err == nil && !bytes.Equal(own, theirs):
			a.conflict(key, "a different value")
		}
		if err != nil {
			a.errs = append(a.errs, fmt.Errorf("%s: cannot parse the cluster's value: %w", key, err))
		}
	}
	if len(has) == 0 {
		return
	}
	c.completeParts()
	if _, err := c.Authentication.Configuration(c.ClusterDomain); err != nil {
		a.errs = append(a.errs, err)
	}
	if _, err := c.Authorization.Webhooks(); err != nil {
		a.errs = append(a.errs, err)
	}
	a.errs = append(a.errs, c.Admission.complete()...)
}
