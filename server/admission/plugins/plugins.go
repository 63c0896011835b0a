// Package plugins defines the ordered list of admission plugins, including webhooks. Each plugin
// has its own package next to this one, and a row in the table below:
//
//	chain := plugins.New(plugins.Deps{Informers: informers, Client: client, Options: options})
package plugins

import (
	"context"
	"log/slog"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/admission"
	"skiff/server/admission/addressrestriction"
	"skiff/server/admission/alwayspullimages"
	"skiff/server/admission/certificates"
	"skiff/server/admission/defaultingressclass"
	"skiff/server/admission/defaultstorageclass"
	"skiff/server/admission/defaulttolerationseconds"
	"skiff/server/admission/denyserviceexternalips"
	"skiff/server/admission/eventratelimit"
	"skiff/server/admission/heldpods"
	"skiff/server/admission/helmchartrestriction"
	"skiff/server/admission/lifecycle"
	"skiff/server/admission/limitranger"
	"skiff/server/admission/nodedeclaredfeatures"
	"skiff/server/admission/noderestriction"
	"skiff/server/admission/nodetaint"
	"skiff/server/admission/podresize"
	"skiff/server/admission/podsecurity"
	"skiff/server/admission/policy"
	"skiff/server/admission/priority"
	"skiff/server/admission/pvcresize"
	"skiff/server/admission/resourcequota"
	"skiff/server/admission/runtimeclass"
	"skiff/server/admission/serviceaccount"
	"skiff/server/admission/storageobjectinuseprotection"
	"skiff/server/admission/unsupportedfeaturewarning"
	"skiff/server/admission/webhook"
	"skiff/server/auth/authz/node"
)

// row describes an admission plugin.
type row struct {
	name string
	mode mode
	new  func(*builder) admission.Plugin
	// formerly is an earlier name, which existing configurations may use.
	formerly string
}

// mode determines whether a plugin is enabled.
type mode int

const (
	// onByDefault and offByDefault can be changed by users.
	onByDefault mode = iota
	offByDefault
	// alwaysOn is for plugins that the cluster needs for its security or its own components. For
	// example, without some of them, nodes and users could assume any identity.
	alwaysOn
)

// table contains all plugins in the order in which they are called. The order is upstream's.
// Policies and webhooks come after all other mutating plugins.
var table = []row{
	{name: "NamespaceLifecycle", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return lifecycle.New(b.Informers.Namespaces().Lister(), b.live.namespace, b.Clock)
	}},
	{name: "LimitRanger", new: func(b *builder) admission.Plugin {
		return limitranger.New(b.Informers.LimitRanges().Lister(), b.live.limitRanges)
	}},
	{name: "ServiceAccount", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return serviceaccount.New(b.Informers.ServiceAccounts().Lister(), b.live.serviceAccount)
	}},
	{name: "NodeRestriction", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return noderestriction.New(noderestriction.Deps{
			Pods: b.Informers.Pods().Lister(), Nodes: b.Informers.Nodes().Lister(), ServiceAccounts: b.Informers.ServiceAccounts().Lister(),
			Client: b.Client, Authorizer: b.Authorizer, Identity: node.Identity, OtherPodNetwork: b.OtherPodNetwork,
		})
	}},
	{name: "HeldPods", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return heldpods.New(b.Informers.Nodes().Informer().GetIndexer(), b.Informers.Pods().Lister())
	}},
	{name: "TaintNodesByCondition", new: func(*builder) admission.Plugin { return nodetaint.Plugin{} }},
	{name: "AlwaysPullImages", mode: offByDefault, new: func(*builder) admission.Plugin { return alwayspullimages.Plugin{} }},
	{name: "PodSecurity", new: (*builder).podSecurity},
	{name: "Priority", new: func(b *builder) admission.Plugin {
		return priority.New(b.Informers.PriorityClasses().Lister(), b.live.priorityClass)
	}},
	{name: "DefaultTolerationSeconds", new: func(b *builder) admission.Plugin { return b.Tolerations }},
	{name: "EventRateLimit", new: func(b *builder) admission.Plugin { return eventratelimit.New(b.Options.EventRateLimit, b.Clock) }},
	{name: "DefaultStorageClass", new: func(b *builder) admission.Plugin { return defaultstorageclass.New(b.live.storageClasses) }},
	{name: "PersistentVolumeClaimResize", new: func(b *builder) admission.Plugin { return pvcresize.New(b.live.storageClass) }},
	{name: "RuntimeClass", new: func(b *builder) admission.Plugin { return runtimeclass.New(b.live.runtimeClass) }},
	{name: "CertificateApproval", mode: alwaysOn, new: func(b *builder) admission.Plugin { return certificates.Approval{Authorizer: b.Authorizer} }},
	{name: "CertificateSigning", mode: alwaysOn, new: func(b *builder) admission.Plugin { return certificates.Signing{Authorizer: b.Authorizer} }},
	{name: "ClusterTrustBundleAttest", mode: alwaysOn, new: func(b *builder) admission.Plugin { return certificates.Attest{Authorizer: b.Authorizer} }},
	{name: "CertificateSubjectRestriction", mode: alwaysOn, new: func(*builder) admission.Plugin { return certificates.SubjectRestriction{} }},
	{name: "CertificateConfigMapRestriction", formerly: "SkiffCertificateRecords", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return certificates.ConfigMapRestriction{Authorizer: b.Authorizer}
	}},
	{name: "DefaultIngressClass", new: func(b *builder) admission.Plugin { return defaultingressclass.New(b.live.ingressClasses) }},
	{name: "DenyServiceExternalIPs", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return &denyserviceexternalips.Plugin{Allowed: b.ExternalIPs, Services: b.Informers.Services().Lister()}
	}},
	{name: "AddressRestriction", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return &addressrestriction.Plugin{
			Authorizer: b.Authorizer, Identity: node.Identity, ExternalIPs: b.ExternalIPs, PodCIDRs: b.PodCIDRs, InPool: b.InPool, Nodes: b.Informers.Nodes().Lister(),
			Pods: b.Informers.Pods().Lister(), Services: b.Informers.Services().Lister(), ServiceCIDRs: b.Informers.ServiceCIDRs().Lister(), Namespace: b.live.namespace,
			OtherPodNetwork: b.OtherPodNetwork,
		}
	}},
	{name: "NodeDeclaredFeatureValidator", new: func(b *builder) admission.Plugin {
		return nodedeclaredfeatures.Plugin{GetNode: b.Informers.Nodes().Lister().Get}
	}},
	{name: "PodResizeValidator", new: func(b *builder) admission.Plugin { return podresize.Plugin{GetNode: b.Informers.Nodes().Lister().Get} }},
	{name: "StorageObjectInUseProtection", new: func(*builder) admission.Plugin { return storageobjectinuseprotection.Plugin{} }},
	{name: "UnsupportedFeatureWarning", new: func(b *builder) admission.Plugin {
		return unsupportedfeaturewarning.New(unsupportedfeaturewarning.Deps{
			ClusterRoles: b.Informers.ClusterRoles().Lister(), Nodes: b.Informers.Nodes().Lister(), ServiceLB: b.ServiceLB, NetworkPolicies: b.NetworkPolicies,
			Services: b.Informers.Services().Lister(), IngressClasses: b.live.ingressClasses, Volumes: b.Informers.PersistentVolumes().Lister(),
		})
	}},
	{name: "HelmChartRestriction", mode: alwaysOn, new: func(b *builder) admission.Plugin {
		return helmchartrestriction.Plugin{Authorizer: b.Authorizer, Client: b.Dynamic, HasOwnDefinition: b.HasOwnHelmDefinition, Disabled: b.HelmDisabled}
	}},
	{name: "MutatingAdmissionPolicy", new: func(b *builder) admission.Plugin { return policy.NewMutating(b.policies()) }},
	{name: "MutatingAdmissionWebhook", new: func(b *builder) admission.Plugin {
		if b.mutating == nil {
			return nil
		}
		return b.mutating
	}},
	{name: "ValidatingAdmissionPolicy", new: func(b *builder) admission.Plugin { return policy.NewValidating(b.policies()) }},
	{name: "ValidatingAdmissionWebhook", new: func(b *builder) admission.Plugin {
		if b.validating == nil {
			return nil
		}
		return b.validating
	}},
	{name: "ResourceQuota", new: func(b *builder) admission.Plugin {
		return resourcequota.New(resourcequota.Deps{
			Quotas: b.Informers.ResourceQuotas().Informer(), Client: b.Client, Starter: b.Starter, Clock: b.Clock, Limited: b.Options.LimitedResources,
		})
	}},
}

// Deps are the plugins' dependencies.
type Deps struct {
	// Informers must not have started.
	Informers informers.Factory
	// Client reads objects that are not cached, or that may be newer than the caches. Its user must
	// be a member of system:masters.
	Client kubernetes.Interface
	// Dynamic is like Client, for custom resources. It may be nil if there are none.
	Dynamic    dynamic.Interface
	Authorizer authorizer.UnconditionalAuthorizer
	// Tolerations sets how long pods stay on lost nodes. The zero value is upstream's default.
	Tolerations defaulttolerationseconds.Plugin
	// ExternalIPs are the ranges that services may use in spec.externalIPs.
	ExternalIPs []netip.Prefix
	// PodCIDRs are the ranges of all pods.
	PodCIDRs []netip.Prefix
	// OtherPodNetwork is set if pods do not get their addresses from Skiff.
	OtherPodNetwork bool
	// InPool reports whether an address is in a pool for load balancers, or is the floating one of the API. It may be nil.
	InPool func(netip.Addr) bool
	// ServiceLB is set if Skiff gives addresses to services of type LoadBalancer.
	ServiceLB bool
	// NetworkPolicies is set if Skiff enforces them.
	NetworkPolicies bool
	// HasOwnHelmDefinition and HelmDisabled are those of helmchartrestriction.Plugin.
	HasOwnHelmDefinition func(context.Context) bool
	HelmDisabled         bool
	// Services connects to the services of webhooks; nil disables all webhooks.
	Services webhook.Services
	// Starter is webhook.Config.Starter, and WebhookMetrics are the metrics of webhooks. Both may
	// be nil.
	Starter        user.Info
	WebhookMetrics *webhook.Metrics
	// Params reads the parameters of policies; it may be nil if there are none. PolicyMetrics may be nil.
	Params        *policy.Params
	PolicyMetrics *policy.Metrics
	// Options are the user's settings.
	Options Options
	// Clock is the clock; nil means the real one.
	Clock clock.Clock
}

// New returns the enabled plugins.
func New(d Deps) admission.Chain {
	if d.Clock == nil {
		d.Clock = clock.RealClock{}
	}
	b := &builder{Deps: d, live: live{d.Client}}
	if d.Services != nil {
		b.mutating, b.validating = webhook.New(webhook.Config{
			Informers: d.Informers, Client: d.Client, Services: d.Services, Authorizer: d.Authorizer,
			Starter: d.Starter, Logger: slog.Default(), Metrics: d.WebhookMetrics,
		})
	}
	var chain admission.Chain
	for _, r := range table {
		if !d.Options.isOn(&r) {
			continue
		}
		if p := r.new(b); p != nil {
			chain = append(chain, p)
		}
	}
	return chain
}

// builder provides what the rows of the table need to create their plugins.
type builder struct {
	Deps
	live live
	// mutating and validating are nil if webhooks are disabled.
	mutating   *webhook.Mutating
	validating *webhook.Validating
}

func (b *builder) policies() policy.Config {
	return policy.Config{Informers: b.Informers, Client: b.Client, Params: b.Params, Authorizer: b.Authorizer, Starter: b.Starter, Metrics: b.PolicyMetrics}
}

func (b *builder) podSecurity() admission.Plugin {
	namespaces, pods := b.Informers.Namespaces().Lister(), b.Informers.Pods().Lister()
	return podsecurity.New(b.Options.PodSecurity,
		func(ctx context.Context, name string) (*corev1.Namespace, error) {
			ns, err := namespaces.Get(name)
			if apierrors.IsNotFound(err) {
				return b.live.namespace(ctx, name)
			}
			return ns, err
		},
		func(namespace string) ([]*corev1.Pod, error) { return pods.Pods(namespace).List(labels.Everything()) },
	)
}
