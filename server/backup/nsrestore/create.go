package nsrestore

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/protocol/volumeapi"
)

// Creator creates the objects of the namespace From in the namespace To.
type Creator struct {
	Client   dynamic.Interface
	From, To string
	// Claim creates a claim with the data of the volume that it has had, or reports false if it is to be empty.
	Claim func(ctx context.Context, claim *corev1.PersistentVolumeClaim, volume string) (bool, error)
}

// first are created before all others, because controllers and operators would make new ones. Quotas come before
// what creates pods.
var first = []string{
	"namespaces", "limitranges", "networkpolicies.networking.k8s.io", "serviceaccounts", "secrets", "configmaps", "roles.rbac.authorization.k8s.io",
	"rolebindings.rbac.authorization.k8s.io", "persistentvolumeclaims", "services", "resourcequotas",
}

func rank(o Object) int {
	switch i := slices.Index(first, o.Resource.String()); {
	case i >= 0:
		return i
	case len(o.GetOwnerReferences()) == 0:
		return len(first) + 1
	}
	return len(first)
}

// isWanted leaves out what controllers derive, and what has ended and must not run again.
func isWanted(o Object) bool {
	switch controlled := metav1.GetControllerOfNoCopy(o) != nil; {
	case o.is("persistentvolumeclaims"):
		return !volumeapi.IsEphemeral(o)
	case o.GetDeletionTimestamp() != nil:
		return false
	case o.is("pods"):
		return !controlled && o.text("status", "phase") != "Succeeded" && o.text("status", "phase") != "Failed"
	case o.is("jobs.batch"):
		active, _, _ := unstructured.NestedInt64(o.Object, "status", "active")
		return !controlled && (active > 0 || o.text("status", "startTime") == "")
	case o.is("replicasets.apps", "controllerrevisions.apps", "endpointslices.discovery.k8s.io", "resourceclaims.resource.k8s.io"):
		return !controlled
	case o.is("endpoints"):
		return o.GetLabels()["endpoints.kubernetes.io/managed-by"] == ""
	}
	return !o.is("configmaps") || o.GetName() != "kube-root-ca.crt"
}

// Create creates the objects, and yields each with its error. Owners are set at the end, when their new UIDs are known.
func (c Creator) Create(ctx context.Context, objects []Object) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		objects := slices.DeleteFunc(slices.Clone(objects), func(o Object) bool { return !isWanted(o) })
		slices.SortStableFunc(objects, func(a, b Object) int { return rank(a) - rank(b) })
		uids := map[types.UID]types.UID{}
		var created []Object
		for _, o := range objects {
			err := c.create(ctx, o)
			if now, missing := c.api(o).Get(ctx, c.name(o), metav1.GetOptions{}); missing == nil {
				uids[o.GetUID()] = now.GetUID()
			}
			if err == nil {
				created = append(created, o)
			}
			if !yield(o, err) {
				return
			}
		}
		for _, o := range created {
			if err := c.setOwners(ctx, o, uids); err != nil && !yield(o, err) {
				return
			}
		}
	}
}

func (c Creator) api(o Object) dynamic.ResourceInterface {
	api := c.Client.Resource(o.Resource.WithVersion(o.GroupVersionKind().Version))
	if o.is("namespaces") {
		return api
	}
	return api.Namespace(c.To)
}

func (c Creator) name(o Object) string {
	if o.is("namespaces") {
		return c.To
	}
	return o.GetName()
}

func (c Creator) create(ctx context.Context, was Object) error {
	o := c.renew(was)
	if o.is("persistentvolumeclaims") && was.text("status", "phase") != "Pending" && was.text("spec", "volumeName") != "" {
		var claim corev1.PersistentVolumeClaim
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &claim); err != nil {
			return err
		}
		if handled, err := c.Claim(ctx, &claim, was.text("spec", "volumeName")); handled {
			return err
		}
	}
	_, err := c.api(o).Create(ctx, o.Unstructured, metav1.CreateOptions{})
	if apierrors.IsInvalid(err) && o.is("services") { // its node ports are taken
		unstructured.RemoveNestedField(o.Object, "spec", "healthCheckNodePort")
		o.each(func(port map[string]any) { delete(port, "nodePort") }, "spec", "ports")
		_, err = c.api(o).Create(ctx, o.Unstructured, metav1.CreateOptions{})
	}
	if err == nil && o.is("resourcequotas") { // it has no effect until it has counted
		_ = wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, 5*time.Second, false, func(ctx context.Context) (bool, error) {
			now, err := c.api(o).Get(ctx, o.GetName(), metav1.GetOptions{})
			if err != nil {
				return false, err
			}
			_, counted, err := unstructured.NestedFieldNoCopy(now.Object, "status", "used")
			return counted, err
		})
	}
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("%w; install the CustomResourceDefinition of %s, and run this again", err, o.Resource)
	}
	return err
}

func (o Object) each(change func(map[string]any), path ...string) {
	value, _, _ := unstructured.NestedFieldNoCopy(o.Object, path...)
	list, _ := value.([]any)
	for _, item := range list {
		if fields, ok := item.(map[string]any); ok {
			change(fields)
		}
	}
}

// renew returns a copy without what the cluster has assigned.
func (c Creator) renew(was Object) Object {
	o := Object{was.DeepCopy(), was.Resource}
	remove := func(path string, keys ...string) {
		for _, key := range keys {
			unstructured.RemoveNestedField(o.Object, append(strings.Fields(path), key)...)
		}
	}
	remove("", "status")
	remove("metadata", "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences", "finalizers")
	if o.SetName(c.name(o)); !o.is("namespaces") {
		o.SetNamespace(c.To)
	}
	switch o.Resource.String() {
	case "pods":
		remove("spec", "nodeName", "priority", "preemptionPolicy", "ephemeralContainers", "overhead")
	case "services":
		if o.text("spec", "clusterIP") != corev1.ClusterIPNone {
			remove("spec", "clusterIP", "clusterIPs")
		}
	case "jobs.batch":
		remove("spec", "selector", "manualSelector")
		remove("metadata labels", "controller-uid", "batch.kubernetes.io/controller-uid")
		remove("spec template metadata labels", "controller-uid", "batch.kubernetes.io/controller-uid")
	case "secrets":
		if o.text("type") == string(corev1.SecretTypeServiceAccountToken) {
			remove("", "data")
			remove("metadata annotations", corev1.ServiceAccountUIDKey)
		}
	case "persistentvolumeclaims":
		remove("spec", "volumeName")
		remove("metadata annotations", volume.AnnBindCompleted, volume.AnnBoundByController, volume.AnnSelectedNode, volume.AnnStorageProvisioner, volume.AnnBetaStorageProvisioner)
	case "rolebindings.rbac.authorization.k8s.io":
		o.each(func(subject map[string]any) {
			if subject["namespace"] == c.From {
				subject["namespace"] = c.To
			}
		}, "subjects")
	}
	return o
}

func (c Creator) setOwners(ctx context.Context, o Object, uids map[types.UID]types.UID) error {
	var owners []metav1.OwnerReference
	for _, ref := range o.GetOwnerReferences() {
		if ref.UID = uids[ref.UID]; ref.UID != "" {
			owners = append(owners, ref)
		}
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"ownerReferences": owners}})
	if err == nil && len(owners) > 0 {
		_, err = c.api(o).Patch(ctx, c.name(o), types.MergePatchType, patch, metav1.PatchOptions{})
	}
	return err
}
