package unsupportedfeaturewarning

import (
	"reflect"
	"strings"
	"testing"

	"skiff/internal/kube/informers"
	"skiff/server/registry/builtin"
)

// supported lists the stored resources whose objects have their effect in every cluster, and who acts
// on them if that is not a controller or admission plugin with the resource's name.
var supported = map[target]string{
	{"", "configmaps", ""}:                                                    "pods and programs read them",
	{"", "endpoints", ""}:                                                     "",
	{"", "events", ""}:                                                        "users read them",
	{"", "limitranges", ""}:                                                   "",
	{"", "namespaces", ""}:                                                    "",
	{"", "persistentvolumeclaims", ""}:                                        "",
	{"", "resourcequotas", ""}:                                                "",
	{"", "secrets", ""}:                                                       "pods and programs read them",
	{"", "serviceaccounts", ""}:                                               "",
	{"apiregistration.k8s.io", "apiservices", ""}:                             "",
	{"apps", "controllerrevisions", ""}:                                       "",
	{"events.k8s.io", "events", ""}:                                           "users read them",
	{"certificates.k8s.io", "clustertrustbundles", ""}:                        "programs and nodes read them",
	{"networking.k8s.io", "ingressclasses", ""}:                               "ingress controllers bring them",
	{"networking.k8s.io", "ipaddresses", ""}:                                  "",
	{"networking.k8s.io", "servicecidrs", ""}:                                 "",
	{"policy", "poddisruptionbudgets", ""}:                                    "",
	{"autoscaling", "horizontalpodautoscalers", ""}:                           "",
	{"rbac.authorization.k8s.io", "clusterrolebindings", ""}:                  "",
	{"rbac.authorization.k8s.io", "clusterroles", ""}:                         "",
	{"rbac.authorization.k8s.io", "rolebindings", ""}:                         "",
	{"rbac.authorization.k8s.io", "roles", ""}:                                "",
	{"scheduling.k8s.io", "priorityclasses", ""}:                              "",
	{"storagemigration.k8s.io", "storageversionmigrations", ""}:               "",
	{"apiextensions.k8s.io", "customresourcedefinitions", ""}:                 "",
	{"coordination.k8s.io", "leases", ""}:                                     "",
	{"discovery.k8s.io", "endpointslices", ""}:                                "",
	{"flowcontrol.apiserver.k8s.io", "flowschemas", ""}:                       "",
	{"flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations", ""}:       "",
	{"admissionregistration.k8s.io", "mutatingwebhookconfigurations", ""}:     "",
	{"admissionregistration.k8s.io", "validatingwebhookconfigurations", ""}:   "",
	{"admissionregistration.k8s.io", "mutatingadmissionpolicies", ""}:         "",
	{"admissionregistration.k8s.io", "validatingadmissionpolicies", ""}:       "",
	{"admissionregistration.k8s.io", "mutatingadmissionpolicybindings", ""}:   "",
	{"admissionregistration.k8s.io", "validatingadmissionpolicybindings", ""}: "",
	{"resource.k8s.io", "deviceclasses", ""}:                                  "",
	{"resource.k8s.io", "devicetaintrules", ""}:                               "",
	{"resource.k8s.io", "resourceclaims", ""}:                                 "",
	{"resource.k8s.io", "resourceclaimtemplates", ""}:                         "",
	// The warnings for drivers are enough.
	{"resource.k8s.io", "resourceslices", ""}:         "drivers write them",
	{"storage.k8s.io", "csidrivers", ""}:              "",
	{"storage.k8s.io", "volumeattributesclasses", ""}: "drivers apply them",
	{"storage.k8s.io", "csinodes", ""}:                "kubelets write them",
	{"storage.k8s.io", "csistoragecapacities", ""}:    "drivers write them",
	{"storage.k8s.io", "storageclasses", ""}:          "",
	{"storage.k8s.io", "volumeattachments", ""}:       "controllers write them",
}

// TestAllResources checks that it was decided for each resource whether it needs a warning.
func TestAllResources(t *testing.T) {
	stored := map[target]bool{}
	for _, r := range builtin.Resources(builtin.Deps{}) {
		if r.Create != nil || r.Computed != nil {
			continue // they are answered, not stored
		}
		key := target{r.Group, r.Plural, ""}
		stored[key] = true
		_, known := supported[key]
		if warns := table[key] != nil; warns == known {
			t.Errorf("%s.%s: must be either in table, if there are objects that nothing acts on, or in supported", r.Plural, r.Group)
		}
	}
	for key := range table {
		if !stored[key] {
			t.Errorf("table: there is no %v", key)
		}
	}
}

// TestUnsupportedResourcesAreNotWatched finds warnings that are outdated because a component now
// watches the resource.
func TestUnsupportedResourcesAreNotWatched(t *testing.T) {
	// For these, the warning depends on the object, or another controller watches them for its own
	// purposes.
	exceptions := map[string]bool{
		"pods": true, "replicationcontrollers": true, "daemonsets": true, "deployments": true, "replicasets": true, "statefulsets": true,
		"cronjobs": true, "jobs": true, "services": true, "certificatesigningrequests": true, "persistentvolumes": true,
		"ingresses": true, "networkpolicies": true, "nodes": true,
	}
	factory := reflect.TypeFor[informers.Factory]()
	for method := range factory.Methods() {
		watched := strings.ToLower(method.Name)
		for key := range table {
			if key.resource == watched && !exceptions[watched] {
				t.Errorf("a component watches %s: if it acts on them, remove the warning", watched)
			}
		}
	}
}
