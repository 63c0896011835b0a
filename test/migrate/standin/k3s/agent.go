package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
)

const containerdSocket = "/run/k3s/containerd/containerd.sock"

var ctrFlags = []string{"--address", containerdSocket, "--namespace", "k8s.io"}

func nodePassword() string {
	const file = "/etc/rancher/node/password"
	if !exists(file) {
		write(file, rand.Text()+"\n", 0o600)
	}
	return strings.TrimSpace(read(file))
}

// unpack fills data/HASH/bin. The shim is a copy, because it is recognized by its path.
func (n *node) unpack() {
	dir := n.path(fmt.Sprintf("data/%x", sha256.Sum256([]byte("k3s"))))
	write(dir+"/bin/containerd-shim-runc-v2", read(parts+"containerd-shim-runc-v2"), 0o755)
	for _, name := range []string{"containerd", "runc", "ctr"} {
		_ = os.Symlink(parts+name, dir+"/bin/"+name) // it may exist, like the following
	}
	_ = os.Symlink(dir, n.path("data/current"))
	_ = os.Symlink("/usr/lib/cni", n.path("data/cni"))
	check(os.Setenv("PATH", dir+"/bin:"+os.Getenv("PATH")))
}

func (n *node) agent(name string) string { return n.path("agent/" + name) }

func (n *node) startAgent(a admission) {
	write(n.agent("server-ca.crt"), a.ServerCA, 0o600)
	write(n.agent("client-ca.crt"), a.ClientCA, 0o600)
	for name, p := range a.Certificates {
		p.write(n.agent(name))
	}
	for file, client := range map[string]string{"kubelet": "client-kubelet", "kubeproxy": "client-kube-proxy", "k3scontroller": "client-k3s-controller"} {
		writeKubeconfig(n.agent(file+".kubeconfig"), "https://"+a.API, n.agent("server-ca"), n.agent(client))
	}
	n.startContainerd()
	n.startKubelet(a)
	// The limits of conntrack would affect the whole machine.
	n.start("kube-proxy", map[string]string{
		"kubeconfig": n.agent("kubeproxy.kubeconfig"), "hostname-override": n.name, "cluster-cidr": a.Pods, "proxy-mode": "iptables", "healthz-bind-address": "127.0.0.1",
		"conntrack-max-per-core": "0", "conntrack-tcp-timeout-established": "0s", "conntrack-tcp-timeout-close-wait": "0s",
	}, "kube-proxy-arg")
	n.annotate()
	controller := kubernetes.NewForConfigOrDie(clientConfig(n.agent("k3scontroller.kubeconfig")))
	go n.runFlannel(controller, a.Pods)
	if n.args[0] == "agent" {
		go n.followServers(controller)
	}
}

func (n *node) startContainerd() {
	config := write(n.agent("etc/containerd/config.toml"), fmt.Sprintf(`version = 2
root = "%[1]s/agent/containerd"
state = "/run/k3s/containerd"
grpc.address = %[2]q
[plugins."io.containerd.internal.v1.opt"]
path = "%[1]s/agent/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "rancher/mirrored-pause:3.6"
stream_server_port = "10010"
restrict_oom_score_adj = true # not every machine lets root lower it
registry.config_path = "%[1]s/agent/etc/containerd/certs.d"
cni = {bin_dir = "%[1]s/data/cni", conf_dir = "%[1]s/agent/etc/cni/net.d"}
`, n.dir, containerdSocket), 0o644)
	// A power cut leaves these empty. The containerd of k3s copes with that, but Debian's does not.
	check(run("sh", "-c", "[ ! -d $0 ] || find $0 -type f -empty -delete", "/var/lib/cni/results"))
	n.launch(exec.Command("containerd", "--config", config, "--log-level", "warn"))
	retry("containerd", func() error {
		return run("ctr", slices.Concat(ctrFlags, []string{"--connect-timeout=1s", "version"})...)
	})
	archives := must(filepath.Glob(n.agent("images/*.tar")))
	// There is no registry, so these arrive as if they had been pulled: once, and only in the content store.
	pulled := n.agent("containerd/pulled")
	if !exists(pulled) {
		archives = append(archives, must(filepath.Glob(parts+"images/*.tar"))...)
	}
	for _, archive := range archives {
		check(run("ctr", slices.Concat(ctrFlags, []string{"images", "import", archive})...))
	}
	write(pulled, "", 0o600)
}

func (n *node) startKubelet(a admission) {
	check(os.MkdirAll(n.agent("pod-manifests"), 0o700))
	// The machine's disk and swap are none of the box's business.
	config := write(n.agent("etc/kubelet.conf.d/00-k3s-defaults.conf"), fmt.Sprintf(`apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: %[1]s/client-ca.crt}}
tlsCertFile: %[1]s/serving-kubelet.crt
tlsPrivateKeyFile: %[1]s/serving-kubelet.key
staticPodPath: %[1]s/pod-manifests
clusterDNS: [%s]
clusterDomain: %s
containerRuntimeEndpoint: unix://%s
failSwapOn: false
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
`, n.agent(""), a.DNS, a.Domain, containerdSocket), 0o600)
	flags := map[string]string{
		"config": config, "kubeconfig": n.agent("kubelet.kubeconfig"), "hostname-override": n.name, "node-ip": n.ip, "provider-id": "k3s://" + n.name,
		"node-labels": strings.Join(append(n.list("node-label"), "node.kubernetes.io/instance-type=k3s"), ","),
	}
	if taints := n.list("node-taint"); len(taints) > 0 {
		flags["register-with-taints"] = strings.Join(taints, ",")
	}
	n.start("kubelet", flags, "kubelet-arg")
}

// annotate publishes the node's settings, without secrets.
func (n *node) annotate() {
	const hidden = "********"
	var args []string
	for _, arg := range n.args {
		if strings.HasPrefix(arg, "--") {
			args = append(args, strings.SplitN(arg, "=", 2)...)
		} else {
			args = append(args, arg)
		}
	}
	if i := slices.Index(args, "--token"); i >= 0 {
		args[i+1] = hidden
	}
	env := map[string]string{}
	for variable := range variables {
		if value := os.Getenv(variable); value != "" {
			env[variable] = value
		}
	}
	if env["K3S_TOKEN"] != "" {
		env["K3S_TOKEN"] = hidden
	}
	hash := sha256.Sum256([]byte(jsonOf(args) + jsonOf(env)))
	n.patchNode(map[string]string{
		"k3s.io/node-args": jsonOf(args), "k3s.io/node-env": jsonOf(env), "k3s.io/node-config-hash": base32.StdEncoding.EncodeToString(hash[:]),
		"k3s.io/hostname": n.name, "k3s.io/internal-ip": n.ip,
	})
}

func (n *node) patchNode(annotations map[string]string) {
	nodes := kubernetes.NewForConfigOrDie(clientConfig(n.agent("kubelet.kubeconfig"))).CoreV1().Nodes()
	retry("the node", func() error {
		patch := jsonOf(object{"metadata": object{"annotations": annotations}})
		_, err := nodes.Patch(context.Background(), n.name, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
		return err
	})
}

type object = map[string]any

func jsonOf(value any) string { return string(must(json.Marshal(value))) }
