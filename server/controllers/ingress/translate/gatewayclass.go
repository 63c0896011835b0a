package translate

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// features are the names of the conformance suite for what the proxy implements, in the order that the status requires.
var features = []gatewayv1.FeatureName{
	"BackendTLSPolicy", "BackendTLSPolicySANValidation", "GRPCRoute", "GRPCRouteNamedRouteRule", "GRPCRouteRequestHeaderModifier",
	"Gateway", "GatewayAddressEmpty", "GatewayBackendClientCertificate",
	"GatewayFrontendClientCertificateValidation", "GatewayFrontendClientCertificateValidationInsecureFallback",
	"GatewayHTTPListenerIsolation", "GatewayHTTPSListenerDetectMisdirectedRequests", "GatewayInfrastructure", "GatewayPort8080", "GatewayStaticAddresses",
	"HTTPRoute", "HTTPRoute303RedirectStatusCode", "HTTPRoute307RedirectStatusCode", "HTTPRoute308RedirectStatusCode",
	"HTTPRouteBackendProtocolH2C", "HTTPRouteBackendProtocolWebSocket", "HTTPRouteBackendRequestHeaderModification", "HTTPRouteBackendTimeout",
	"HTTPRouteCORS", "HTTPRouteDestinationPortMatching", "HTTPRouteHostRewrite", "HTTPRouteMethodMatching", "HTTPRouteNamedRouteRule",
	"HTTPRouteParentRefPort", "HTTPRoutePathRedirect", "HTTPRoutePathRewrite", "HTTPRoutePortRedirect", "HTTPRouteQueryParamMatching",
	"HTTPRouteRequestMirror", "HTTPRouteRequestMultipleMirrors", "HTTPRouteRequestPercentageMirror", "HTTPRouteRequestTimeout",
	"HTTPRouteResponseHeaderModification", "HTTPRouteRetryCodes", "HTTPRouteRetryConnectionError", "HTTPRouteSchemeRedirect",
	"ListenerSet", "ReferenceGrant", "TCPRoute", "TLSRoute", "TLSRouteModeMixed", "TLSRouteModeTerminate", "UDPRoute",
}

// Class is a GatewayClass of the built-in proxy.
type Class struct {
	Object *gatewayv1.GatewayClass
	Status gatewayv1.GatewayClassStatus
}

type gatewayClass struct {
	object
	// invalid is why it is not accepted.
	invalid *Problem
}

// acceptClasses returns the classes of the built-in proxy by name.
func (t *translator) acceptClasses() map[gatewayv1.ObjectName]gatewayClass {
	classes := map[gatewayv1.ObjectName]gatewayClass{}
	for _, c := range t.GatewayClasses {
		if c.Spec.ControllerName != GatewayController {
			continue
		}
		var invalid *Problem
		if c.Spec.ParametersRef != nil {
			invalid = problem(gatewayv1.GatewayClassReasonInvalidParameters, "Skiff has no parameters: remove the parametersRef of the GatewayClass")
		}
		status := gatewayv1.GatewayClassStatus{Conditions: t.conditions(c, c.Status.Conditions, condition(gatewayv1.GatewayClassConditionStatusAccepted, invalid))}
		for _, name := range features {
			status.SupportedFeatures = append(status.SupportedFeatures, gatewayv1.SupportedFeature{Name: name})
		}
		classes[gatewayv1.ObjectName(c.Name)], t.out.Classes = gatewayClass{object{c, c.APIVersion, "GatewayClass"}, invalid}, append(t.out.Classes, Class{c, status})
	}
	return classes
}

// Problem is why a condition is false. nil means that it is true.
type Problem struct{ Reason, Message string }

func problem[R ~string](reason R, message string) *Problem {
	return &Problem{string(reason), truncate(message)}
}

// condition returns a condition that is true unless there is a problem. Gateway API then uses its type as the reason.
func condition[T ~string](conditionType T, p *Problem) metav1.Condition {
	if p != nil {
		return metav1.Condition{Type: string(conditionType), Status: metav1.ConditionFalse, Reason: p.Reason, Message: p.Message}
	}
	return metav1.Condition{Type: string(conditionType), Status: metav1.ConditionTrue, Reason: string(conditionType)}
}

// ownConditions are the types that are removed when they no longer apply. Other types belong to other controllers.
var ownConditions = []string{
	string(gatewayv1.ListenerConditionConflicted), string(gatewayv1.RouteConditionPartiallyInvalid),
	string(gatewayv1.GatewayConditionResolvedRefs), string(gatewayv1.GatewayConditionInsecureFrontendValidationMode),
}

// conditions returns the updated conditions of an object. They keep their time unless their status changes.
func (t *translator) conditions(o metav1.Object, old []metav1.Condition, now ...metav1.Condition) []metav1.Condition {
	list := slices.DeleteFunc(slices.Clone(old), func(c metav1.Condition) bool {
		return slices.Contains(ownConditions, c.Type) && meta.FindStatusCondition(now, c.Type) == nil
	})
	for _, c := range now {
		c.ObservedGeneration, c.LastTransitionTime = o.GetGeneration(), metav1.NewTime(t.Now).Rfc3339Copy()
		meta.SetStatusCondition(&list, c)
	}
	return list
}
