package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// local is the API server on a server, and the load balancer on an agent.
const local = "127.0.0.1:6444"

// server is the control plane of a node.
type server struct {
	*node
	config *rest.Config
	client *kubernetes.Clientset
}

func (n *node) tls(name string) string  { return n.path("server/tls/" + name) }
func (n *node) cred(name string) string { return n.path("server/cred/" + name) }

// startServer starts the control plane, and returns what the server's own agent needs.
func (n *node) startServer() admission {
	s := &server{node: n}
	check(os.MkdirAll(s.path("server/db"), 0o700))
	check(os.Chmod(s.path("server"), 0o700))
	peers := s.bootstrap()
	s.writeSecrets()
	s.writeCertificates()
	s.config = clientConfig(s.cred("supervisor.kubeconfig"))
	s.client = kubernetes.NewForConfigOrDie(s.config)
	s.startAPIServer(s.startDatastore(peers))
	s.startSupervisor()
	retry("the API server", func() error {
		return s.client.RESTClient().Get().AbsPath("/readyz").Do(context.Background()).Error()
	})
	s.startComponents()
	go s.deployManifests()
	go s.runControllers()
	var a admission
	retry("the node's password", func() (err error) {
		a, err = s.admit(s.name, s.ip, nodePassword())
		return err
	})
	a.API = "127.0.0.1:" + s.get("https-listen-port")
	return a
}

func clientConfig(kubeconfig string) *rest.Config {
	config := must(clientcmd.BuildConfigFromFlags("", kubeconfig))
	config.QPS = -1
	return config
}

// authorities has the name of each CA by its file.
var authorities = map[string]string{
	"server-ca": "k3s-server", "client-ca": "k3s-client", "request-header-ca": "k3s-request-header",
	"etcd/server-ca": "etcd-server", "etcd/peer-ca": "etcd-peer",
}

// writeSecrets makes what all servers of a cluster share, unless it is there.
func (s *server) writeSecrets() {
	for file, name := range authorities {
		if !exists(s.tls(file + ".crt")) {
			newAuthority(name).write(s.tls(file))
		}
	}
	if !exists(s.tls("service.key")) {
		write(s.tls("service.key"), encode("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(must(rsa.GenerateKey(rand.Reader, 2048)))), 0o600)
	}
	write(s.tls("service.current.key"), read(s.tls("service.key")), 0o600)
	if !exists(s.cred("passwd")) {
		write(s.cred("passwd"), fmt.Sprintf("%s,node,node,k3s:agent\n%[1]s,server,server,k3s:server\n", cmp.Or(passwordOf(s.get("token")), rand.Text())), 0o600)
	}
	write(s.path("server/token"), fmt.Sprintf("K10%x::server:%s\n", sha256.Sum256([]byte(read(s.tls("server-ca.crt")))), s.password()), 0o600)
	for _, link := range []string{"server/node-token", "server/agent-token"} {
		_ = os.Symlink(s.path("server/token"), s.path(link)) // it may exist
	}
	if s.get("secrets-encryption") == "true" && !exists(s.cred("encryption-config.json")) {
		key := sha256.Sum256([]byte(rand.Text()))
		write(s.cred("encryption-config.json"), fmt.Sprintf(`{"kind":"EncryptionConfiguration","apiVersion":"apiserver.config.k8s.io/v1","resources":[{"resources":["secrets"],`+
			`"providers":[{"aescbc":{"keys":[{"name":"aescbckey","secret":%q}]}},{"identity":{}}]}]}`, base64.StdEncoding.EncodeToString(key[:])), 0o600)
	}
}

func (s *server) password() string {
	password, _, _ := strings.Cut(read(s.cred("passwd")), ",")
	return password
}

func passwordOf(token string) string { return token[strings.LastIndex(token, ":")+1:] }

func (s *server) writeCertificates() {
	for _, c := range []struct {
		file, kubeconfig, user string
		groups                 []string
	}{
		{"client-admin", "admin", "system:admin", []string{"system:masters"}},
		{"client-supervisor", "supervisor", "system:k3s-supervisor", []string{"system:masters"}},
		{"client-kube-apiserver", "api-server", "system:apiserver", []string{"system:masters"}},
		{"client-controller", "controller", "system:kube-controller-manager", nil},
		{"client-scheduler", "scheduler", "system:kube-scheduler", nil},
	} {
		if !exists(s.tls(c.file + ".crt")) {
			newClient(s.tls("client-ca"), c.user, c.groups...).write(s.tls(c.file))
		}
		writeKubeconfig(s.cred(c.kubeconfig+".kubeconfig"), "https://"+local, s.tls("server-ca"), s.tls(c.file))
	}
	newClient(s.tls("request-header-ca"), "system:auth-proxy").write(s.tls("client-auth-proxy"))
	hosts := append(s.list("tls-san"), s.name, s.ip, s.serviceAddress(1), "kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc."+s.get("cluster-domain"))
	newServing(s.tls("server-ca"), "kube-apiserver", hosts...).write(s.tls("serving-kube-apiserver"))

	inline := func(name string) string { return base64.StdEncoding.EncodeToString([]byte(read(s.tls(name)))) }
	write(kubeconfigFile, fmt.Sprintf(`apiVersion: v1
kind: Config
clusters:
- name: default
  cluster:
    server: https://127.0.0.1:%s
    certificate-authority-data: %s
users:
- name: default
  user:
    client-certificate-data: %s
    client-key-data: %s
contexts:
- name: default
  context: {cluster: default, user: default}
current-context: default
`, s.get("https-listen-port"), inline("server-ca.crt"), inline("client-admin.crt"), inline("client-admin.key")),
		os.FileMode(must(strconv.ParseUint(s.get("write-kubeconfig-mode"), 8, 32))))
}

// startDatastore returns the flags with which the API server uses the datastore.
func (s *server) startDatastore(peers string) map[string]string {
	if s.usesEtcd() {
		return s.startEtcd(peers)
	}
	socket := s.path("server/kine.sock")
	s.launch(exec.Command(parts+"kine", s.path("server/db/state.db"), socket))
	return map[string]string{"etcd-servers": "unix://" + socket}
}

func (s *server) startAPIServer(datastore map[string]string) {
	issuer := "https://kubernetes.default.svc." + s.get("cluster-domain")
	flags := map[string]string{
		"bind-address": "127.0.0.1", "secure-port": "6444", "advertise-address": s.ip,
		// Only k3s's own API server can advertise another port than its own, so a controller does that here.
		"endpoint-reconciler-type": "none",
		"allow-privileged":         "true", "anonymous-auth": "false", "authorization-mode": "Node,RBAC", "enable-admission-plugins": "NodeRestriction",
		"enable-aggregator-routing": "true", "enable-bootstrap-token-auth": "true", "profiling": "false",
		"service-cluster-ip-range": s.get("service-cidr"), "service-node-port-range": s.get("service-node-port-range"),
		"service-account-issuer": issuer, "api-audiences": issuer + ",k3s",
		"service-account-key-file": s.tls("service.key"), "service-account-signing-key-file": s.tls("service.current.key"),
		"client-ca-file": s.tls("client-ca.crt"), "tls-cert-file": s.tls("serving-kube-apiserver.crt"), "tls-private-key-file": s.tls("serving-kube-apiserver.key"),
		"kubelet-certificate-authority": s.tls("server-ca.crt"), "kubelet-preferred-address-types": "InternalIP,ExternalIP,Hostname",
		"kubelet-client-certificate": s.tls("client-kube-apiserver.crt"), "kubelet-client-key": s.tls("client-kube-apiserver.key"),
		"proxy-client-cert-file": s.tls("client-auth-proxy.crt"), "proxy-client-key-file": s.tls("client-auth-proxy.key"),
		"requestheader-client-ca-file": s.tls("request-header-ca.crt"), "requestheader-allowed-names": "system:auth-proxy",
		"requestheader-username-headers": "X-Remote-User", "requestheader-group-headers": "X-Remote-Group", "requestheader-extra-headers-prefix": "X-Remote-Extra-",
	}
	maps.Copy(flags, datastore)
	if file := s.cred("encryption-config.json"); exists(file) {
		flags["encryption-provider-config"] = file
	}
	s.start("kube-apiserver", flags, "kube-apiserver-arg")
}

func (s *server) startComponents() {
	common := func(user string) map[string]string {
		file := s.cred(user + ".kubeconfig")
		return map[string]string{
			"kubeconfig": file, "authentication-kubeconfig": file, "authorization-kubeconfig": file,
			"bind-address": "127.0.0.1", "profiling": "false", "leader-elect": strconv.FormatBool(s.usesEtcd()),
		}
	}
	flags := common("controller")
	maps.Copy(flags, map[string]string{
		"allocate-node-cidrs": "true", "cluster-cidr": s.get("cluster-cidr"), "service-cluster-ip-range": s.get("service-cidr"),
		"controllers": "*,tokencleaner", "use-service-account-credentials": "true",
		"root-ca-file": s.tls("server-ca.crt"), "service-account-private-key-file": s.tls("service.current.key"),
		"cluster-signing-cert-file": s.tls("client-ca.crt"), "cluster-signing-key-file": s.tls("client-ca.key"),
	})
	s.start("kube-controller-manager", flags, "kube-controller-manager-arg")
	s.start("kube-scheduler", common("scheduler"), "kube-scheduler-arg")
}
