package main

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubectl/pkg/describe"
)

// describer is upstream's, except that it shows the effect of network policies.
func describer(getter genericclioptions.RESTClientGetter, mapping *meta.RESTMapping) (describe.ResourceDescriber, error) {
	upstream, err := describe.Describer(getter, mapping)
	if err != nil || mapping.Resource.GroupResource() != networkingv1.Resource("networkpolicies") {
		return upstream, err
	}
	config, err := getter.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	client, err := kubernetes.NewForConfig(config)
	return policyDescriber{upstream, client}, err
}

// policyDescriber adds the pods that a NetworkPolicy applies to, and its events.
type policyDescriber struct {
	upstream describe.ResourceDescriber
	client   kubernetes.Interface
}

// Describe implements describe.ResourceDescriber.
func (d policyDescriber) Describe(namespace, name string, settings describe.DescriberSettings) (string, error) {
	text, err := d.upstream.Describe(namespace, name, settings)
	if err != nil {
		return "", err
	}
	ctx := context.Background()
	policy, err := d.client.NetworkingV1().NetworkPolicies(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	out := &strings.Builder{}
	out.WriteString(text)
	d.describePods(ctx, out, policy)
	if !settings.ShowEvents {
		return out.String(), nil
	}
	if events, err := d.client.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.uid=" + string(policy.UID)}); err == nil {
		table := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
		describe.DescribeEvents(events, describe.NewPrefixWriter(table))
		_ = table.Flush() // a builder does not fail
	}
	return out.String(), nil
}

func (d policyDescriber) describePods(ctx context.Context, out *strings.Builder, policy *networkingv1.NetworkPolicy) {
	var pods *corev1.PodList
	selector, err := metav1.LabelSelectorAsSelector(&policy.Spec.PodSelector)
	if err == nil {
		pods, err = d.client.CoreV1().Pods(policy.Namespace).List(ctx, metav1.ListOptions{
			LabelSelector: selector.String(), FieldSelector: "status.phase!=Succeeded,status.phase!=Failed",
		})
	}
	switch {
	case err != nil:
		fmt.Fprintf(out, "Pods:  <unknown> (%v)\n", err)
		return
	case len(pods.Items) == 0:
		fmt.Fprintln(out, "Pods:  <none>")
		return
	}
	fmt.Fprintln(out, "Pods:")
	for i := range pods.Items {
		if pod := &pods.Items[i]; pod.Spec.HostNetwork {
			fmt.Fprintf(out, "  %s (not affected, because it uses the host network)\n", pod.Name)
		} else {
			fmt.Fprintln(out, strings.TrimRight("  "+pod.Name+"  "+pod.Status.PodIP, " "))
		}
	}
}
