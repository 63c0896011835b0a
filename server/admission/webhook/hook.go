package webhook

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/admission/plugin/webhook/matchconditions"

	"skiff/server/admission/matchcondition"
	"skiff/server/admission/webhookclient"
)

// The types of hooks in metrics.
const (
	typeMutating   = "admit"
	typeValidating = "validating"
)

// hook is a mutating or validating webhook with its parsed configuration.
type hook struct {
	// id is unique among all hooks.
	id string
	// mutates is set for hooks of a MutatingWebhookConfiguration.
	mutates       bool
	configuration string
	name          string
	client        admissionv1.WebhookClientConfig
	rules         []admissionv1.RuleWithOperations
	namespaces    *metav1.LabelSelector
	objects       *metav1.LabelSelector
	conditions    []admissionv1.MatchCondition
	equivalent    bool
	ignoreFailure bool
	// quiet is set if the hook has no side effects in dry runs, so that it can be called for them.
	quiet     bool
	timeout   time.Duration
	versions  []string
	reinvoked bool
	// closed is set when its configuration has changed.
	closed atomic.Bool
	// warnings limits the log lines about ignored failures, of which each write in the cluster can have one.
	warnings rate.Sometimes

	selectors func() (namespaces, objects labels.Selector, err error)
	condition func() matchconditions.Matcher
	connect   func() (*webhookclient.Client, error)
}

// GetParsedNamespaceSelector implements namespace.NamespaceSelectorProvider.
func (h *hook) GetParsedNamespaceSelector() (labels.Selector, error) {
	namespaces, _, err := h.selectors()
	return namespaces, err
}

// GetParsedObjectSelector implements object.ObjectSelectorProvider.
func (h *hook) GetParsedObjectSelector() (labels.Selector, error) {
	_, objects, err := h.selectors()
	return objects, err
}

// metricType returns the hook's type in metrics.
func (h *hook) metricType() string {
	if h.mutates {
		return typeMutating
	}
	return typeValidating
}

func (h *hook) failurePolicy() admissionv1.FailurePolicyType {
	if h.ignoreFailure {
		return admissionv1.Ignore
	}
	return admissionv1.Fail
}

// newHook returns a hook with the settings that both kinds have. It parses selectors and
// conditions, and creates the connection, on first use.
func newHook(cfg *Config, configuration string, index int, w *admissionv1.ValidatingWebhook) *hook {
	h := &hook{
		id: fmt.Sprintf("%s/%s/%d", configuration, w.Name, index), configuration: configuration, name: w.Name,
		client: w.ClientConfig, rules: w.Rules, namespaces: w.NamespaceSelector, objects: w.ObjectSelector, conditions: w.MatchConditions,
		equivalent:    w.MatchPolicy != nil && *w.MatchPolicy == admissionv1.Equivalent,
		ignoreFailure: w.FailurePolicy != nil && *w.FailurePolicy == admissionv1.Ignore, warnings: rate.Sometimes{Interval: 10 * time.Minute},
		quiet:    w.SideEffects != nil && (*w.SideEffects == admissionv1.SideEffectClassNone || *w.SideEffects == admissionv1.SideEffectClassNoneOnDryRun),
		versions: w.AdmissionReviewVersions,
	}
	if w.TimeoutSeconds != nil {
		h.timeout = time.Duration(*w.TimeoutSeconds) * time.Second
	}
	var parsed struct{ namespaces, objects labels.Selector }
	parse := sync.OnceValue(func() error {
		var err error
		if parsed.namespaces, err = metav1.LabelSelectorAsSelector(h.namespaces); err != nil {
			return err
		}
		parsed.objects, err = metav1.LabelSelectorAsSelector(h.objects)
		return err
	})
	h.selectors = func() (labels.Selector, labels.Selector, error) {
		err := parse()
		return parsed.namespaces, parsed.objects, err
	}
	h.condition = sync.OnceValue(func() matchconditions.Matcher {
		return matchcondition.Compile(h.name, h.metricType(), h.conditions, h.failurePolicy())
	})
	h.connect = sync.OnceValues(func() (*webhookclient.Client, error) { return webhookclient.New(&h.client, cfg.Services) })
	return h
}

func newMutatingHook(cfg *Config, configuration string, index int, w *admissionv1.MutatingWebhook) *hook {
	h := newHook(cfg, configuration, index, &admissionv1.ValidatingWebhook{
		Name: w.Name, ClientConfig: w.ClientConfig, Rules: w.Rules, FailurePolicy: w.FailurePolicy, MatchPolicy: w.MatchPolicy,
		NamespaceSelector: w.NamespaceSelector, ObjectSelector: w.ObjectSelector, SideEffects: w.SideEffects, TimeoutSeconds: w.TimeoutSeconds,
		AdmissionReviewVersions: w.AdmissionReviewVersions, MatchConditions: w.MatchConditions,
	})
	h.mutates = true
	h.reinvoked = w.ReinvocationPolicy != nil && *w.ReinvocationPolicy == admissionv1.IfNeededReinvocationPolicy
	return h
}

// close closes the hook's idle connections.
func (h *hook) close() {
	h.closed.Store(true)
	if c, err := h.connect(); err == nil {
		c.Close()
	}
}
