package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// runControllers runs k3s's own controllers, and those of its packaged pods, on one server.
func (s *server) runControllers() {
	if !s.usesEtcd() {
		s.control(context.Background())
		return
	}
	leaderelection.RunOrDie(context.Background(), leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "k3s"}, Client: s.client.CoordinationV1(), LockConfig: resourcelock.ResourceLockConfig{Identity: s.name},
		},
		LeaseDuration: 45 * time.Second, RenewDeadline: 30 * time.Second, RetryPeriod: 2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: s.control, OnStoppedLeading: func() { log.Fatal("leaderelection lost for k3s") }},
	})
}

// control looks at all objects twice a second. Nothing is deleted, apart from volumes.
func (s *server) control(ctx context.Context) {
	factory := informers.NewSharedInformerFactory(s.client, 0)
	core := factory.Core().V1()
	nodes, services, claims, volumes := core.Nodes().Informer(), core.Services().Informer(), core.PersistentVolumeClaims().Informer(), core.PersistentVolumes().Informer()
	factory.Start(ctx.Done())
	factory.WaitForCacheSync(ctx.Done())
	charts := dynamicinformer.NewFilteredDynamicInformer(dynamic.NewForConfigOrDie(s.config), helmCharts, "", 0, nil, nil).Informer()
	go charts.Run(ctx.Done())

	done := map[string]bool{}
	once := func(key string, do func() error) {
		if !done[key] {
			err := do()
			if done[key] = err == nil; err != nil {
				log.Printf("%s: %v", key, err)
			}
		}
	}
	for ; ; time.Sleep(500 * time.Millisecond) {
		var ready, servers, hosts []string
		for _, node := range all[corev1.Node](nodes) {
			ip, args := node.Annotations["k3s.io/internal-ip"], node.Annotations["k3s.io/node-args"]
			if ip == "" {
				continue
			}
			isServer := strings.HasPrefix(args, `["server"`)
			once("node "+string(node.UID), func() error { return s.adopt(node, isServer) })
			hosts = append(hosts, ip+" "+node.Name+"\n")
			if slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
				return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
			}) {
				ready = append(ready, ip)
				if isServer {
					servers = append(servers, ip)
				}
			}
		}
		if state := fmt.Sprint("nodes ", ready, hosts); !done[state] && len(servers) > 0 {
			clear(done) // an earlier state may come back
			once(state, func() error { return s.publishNodes(servers, hosts) })
		}
		for _, service := range all[corev1.Service](services) {
			if service.Spec.Type == corev1.ServiceTypeLoadBalancer && service.Spec.LoadBalancerClass == nil && !s.disabled("servicelb") {
				once("service "+string(service.UID), func() error { return s.balance(service, ready) })
			}
		}
		for _, claim := range all[corev1.PersistentVolumeClaim](claims) {
			node := claim.Annotations["volume.kubernetes.io/selected-node"]
			if node != "" && claim.Spec.VolumeName == "" && claim.Annotations["volume.kubernetes.io/storage-provisioner"] == provisioner {
				once("claim "+string(claim.UID), func() error { return s.provision(claim, node) })
			}
		}
		for _, volume := range all[corev1.PersistentVolume](volumes) {
			if volume.Status.Phase == corev1.VolumeReleased && volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
				once("volume "+volume.Name, func() error { return s.release(volume) })
			}
		}
		for _, chart := range all[unstructured.Unstructured](charts) {
			once(fmt.Sprint("chart ", chart.GetName(), " ", chart.GetGeneration()), func() error { return s.installChart(chart) })
		}
	}
}

// all returns the objects of an informer in a stable order.
func all[T any](informer cache.SharedIndexInformer) (objects []*T) {
	for _, key := range slices.Sorted(slices.Values(informer.GetStore().ListKeys())) {
		if o, found, _ := informer.GetStore().GetByKey(key); found {
			objects = append(objects, o.(*T))
		}
	}
	return objects
}

// adopt gives a node its roles and k3s's finalizer.
func (s *server) adopt(node *corev1.Node, isServer bool) error {
	labels, annotations := object{}, object{}
	if isServer {
		labels["node-role.kubernetes.io/control-plane"] = "true"
	}
	if isServer && s.usesEtcd() {
		labels["node-role.kubernetes.io/etcd"] = "true"
		annotations = object{"etcd.k3s.cattle.io/node-name": memberName(node.Name), "etcd.k3s.cattle.io/node-address": node.Annotations["k3s.io/internal-ip"]}
	}
	patch := jsonOf(object{"metadata": object{"labels": labels, "annotations": annotations, "finalizers": []string{"wrangler.cattle.io/node"}}})
	_, err := s.client.CoreV1().Nodes().Patch(context.Background(), node.Name, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	return err
}

func (s *server) publishNodes(servers, hosts []string) error {
	var endpoints []object
	for _, ip := range servers {
		endpoints = append(endpoints, object{"addresses": []string{ip}, "conditions": object{"ready": true}})
	}
	return s.apply(fmt.Sprintf(`apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: kubernetes, namespace: default, labels: {kubernetes.io/service-name: kubernetes}}
addressType: IPv4
ports: [{name: https, port: %s}]
endpoints: %s
---
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns}
data: {NodeHosts: %q}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {name: k3s-serving, annotations: {listener.cattle.io/cn-localhost: localhost}}
stringData: {tls.crt: %q, tls.key: %q}
`, s.get("https-listen-port"), jsonOf(endpoints), strings.Join(hosts, ""), read(s.tls("serving-kube-apiserver.crt")), read(s.tls("serving-kube-apiserver.key"))), "kube-system", owner{})
}

// balance is ServiceLB. Its pods hold the ports, and kube-proxy forwards what comes to the addresses in the status.
func (s *server) balance(service *corev1.Service, addresses []string) error {
	var containers, ingress []object
	for _, p := range service.Spec.Ports {
		name := fmt.Sprintf("lb-%s-%d", strings.ToLower(string(p.Protocol)), p.Port)
		containers = append(containers, object{
			"name": name, "image": "rancher/klipper-lb:v0.4.13", "ports": []object{{"name": name, "containerPort": p.Port, "hostPort": p.Port, "protocol": p.Protocol}},
		})
	}
	for _, ip := range addresses {
		ingress = append(ingress, object{"ip": ip})
	}
	patch := func(content object, subresources ...string) error {
		_, err := s.client.CoreV1().Services(service.Namespace).Patch(context.Background(), service.Name, types.StrategicMergePatchType, []byte(jsonOf(content)), metav1.PatchOptions{}, subresources...)
		return err
	}
	return errors.Join(
		patch(object{"metadata": object{"finalizers": []string{"service.kubernetes.io/load-balancer-cleanup"}}}),
		s.apply("apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: svclb}", "kube-system", owner{}),
		s.apply(fmt.Sprintf(`apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: svclb-%[1]s-%.8[3]s
  labels: {svccontroller.k3s.cattle.io/nodeselector: "false", svccontroller.k3s.cattle.io/svcname: %[1]s, svccontroller.k3s.cattle.io/svcnamespace: %[2]s}
spec:
  selector: {matchLabels: {app: svclb-%[1]s-%.8[3]s}}
  template:
    metadata:
      labels: {app: svclb-%[1]s-%.8[3]s, svccontroller.k3s.cattle.io/svcname: %[1]s, svccontroller.k3s.cattle.io/svcnamespace: %[2]s}
    spec:
      priorityClassName: system-node-critical
      serviceAccountName: svclb
      automountServiceAccountToken: false
      containers: %[4]s
`, service.Name, service.Namespace, service.UID, jsonOf(containers)), "kube-system", owner{"/v1, Kind=Service", service.Namespace, service.Name}),
		patch(object{"status": object{"loadBalancer": object{"ingress": ingress}}}, "status"),
	)
}

const provisioner = "rancher.io/local-path"

// provision makes both kinds of volumes that k3s has made over the years: local on this node, and
// hostPath on others or on request, where the kubelet creates the directory.
func (s *server) provision(claim *corev1.PersistentVolumeClaim, node string) error {
	name := "pvc-" + string(claim.UID)
	dir := filepath.Join(s.storage(), name+"_"+claim.Namespace+"_"+claim.Name)
	source := fmt.Sprintf("hostPath: {path: %s, type: DirectoryOrCreate}", dir)
	if node == s.name && claim.Annotations["volumeType"] != "hostPath" {
		source = fmt.Sprintf("local: {path: %s}", dir)
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o777)); err != nil {
			return err
		}
	}
	return s.apply(fmt.Sprintf(`apiVersion: v1
kind: PersistentVolume
metadata:
  name: %s
  annotations: {pv.kubernetes.io/provisioned-by: %s, local.path.provisioner/selected-node: %s}
spec:
  %s
  storageClassName: %s
  persistentVolumeReclaimPolicy: Delete
  accessModes: %s
  capacity: %s
  claimRef: {apiVersion: v1, kind: PersistentVolumeClaim, namespace: %s, name: %s, uid: %s}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[3]s]}]}]
`, name, provisioner, node, source, *claim.Spec.StorageClassName, jsonOf(claim.Spec.AccessModes), jsonOf(claim.Spec.Resources.Requests), claim.Namespace, claim.Name, claim.UID), "", owner{})
}

// release deletes a volume, and its data if that is on this node.
func (s *server) release(volume *corev1.PersistentVolume) error {
	dir := filepath.Join(s.storage(), volume.Name+"_"+volume.Spec.ClaimRef.Namespace+"_"+volume.Spec.ClaimRef.Name)
	return errors.Join(os.RemoveAll(dir), s.client.CoreV1().PersistentVolumes().Delete(context.Background(), volume.Name, metav1.DeleteOptions{}))
}
