package main

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// startSupervisor serves the port of the cluster: k3s's own paths, and the API for all others.
// What nodes get from the paths is simpler than in k3s.
func (s *server) startSupervisor() {
	mux := http.NewServeMux()
	mux.HandleFunc("/ping", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "pong") })
	mux.HandleFunc("/cacerts", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, read(s.tls("server-ca.crt"))) })
	mux.Handle("/static/", http.FileServer(http.Dir(s.path("server"))))
	mux.Handle("/v1-k3s/config", s.forNodes(func(name, ip, password string) (any, error) { return s.admit(name, ip, password) }))
	mux.Handle("/v1-k3s/server-bootstrap", s.forNodes(func(name, ip, _ string) (any, error) { return s.admitServer(name, ip) }))
	mux.Handle("/", s.apiProxy())
	server := http.Server{Addr: ":" + s.get("https-listen-port"), Handler: mux, TLSConfig: &tls.Config{
		Certificates: []tls.Certificate{load(s.tls("serving-kube-apiserver"))}, ClientCAs: pool(s.tls("client-ca")), ClientAuth: tls.VerifyClientCertIfGiven,
	}}
	go func() { log.Fatal(server.ListenAndServeTLS("", "")) }()
}

// apiProxy passes requests to the API server, and vouches for those with a client certificate.
func (s *server) apiProxy() http.Handler {
	return &httputil.ReverseProxy{
		ErrorLog: log.New(io.Discard, "", 0),
		Transport: &http.Transport{MaxIdleConnsPerHost: 100, TLSClientConfig: &tls.Config{
			RootCAs: pool(s.tls("server-ca")), Certificates: []tls.Certificate{load(s.tls("client-auth-proxy"))},
		}},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "https", Host: local})
			if chain := r.In.TLS.PeerCertificates; len(chain) > 0 {
				r.Out.Header["X-Remote-User"], r.Out.Header["X-Remote-Group"] = []string{chain[0].Subject.CommonName}, chain[0].Subject.Organization
			}
		},
	}
}

func (s *server) forNodes(answer func(name, ip, password string) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != s.password() {
			http.Error(w, "not authorized", http.StatusUnauthorized)
		} else if a, err := answer(r.Header.Get("k3s-Node-Name"), r.Header.Get("k3s-Node-IP"), r.Header.Get("k3s-Node-Password")); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			_ = json.NewEncoder(w).Encode(a) // the node asks again
		}
	}
}

// ask repeats a request to the supervisor at an address until it is answered.
func (n *node) ask(address, path string, answer any) {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	retry("a server of k3s", func() error {
		request := must(http.NewRequest(http.MethodGet, "https://"+address+path, nil))
		request.Header = http.Header{"K3s-Node-Name": {n.name}, "K3s-Node-Ip": {n.ip}, "K3s-Node-Password": {nodePassword()}}
		request.SetBasicAuth("node", passwordOf(n.get("token")))
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			text, _ := io.ReadAll(response.Body)
			return fmt.Errorf("%s: %s", response.Status, text)
		}
		return json.NewDecoder(response.Body).Decode(answer)
	})
}

// admission is what a node needs to run pods.
type admission struct {
	ServerCA, ClientCA string
	Certificates       map[string]pair
	Pods, DNS, Domain  string
	// API is the address for the node's components.
	API string
}

func (s *server) admit(name, ip, password string) (admission, error) {
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(password)))
	secrets := s.client.CoreV1().Secrets("kube-system")
	secret, err := secrets.Get(context.Background(), name+".node-password.k3s", metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		secret, err = secrets.Create(context.Background(), &corev1.Secret{
			Name: name + ".node-password.k3s",
			Type: "k3s.cattle.io/node-password", Immutable: new(true), StringData: map[string]string{"hash": hash},
		}, metav1.CreateOptions{})
	}
	if err != nil {
		return admission{}, err
	}
	if string(secret.Data["hash"]) != hash {
		return admission{}, errors.New("node password rejected")
	}
	clients := s.tls("client-ca")
	return admission{
		ServerCA: read(s.tls("server-ca.crt")), ClientCA: read(clients + ".crt"),
		Pods: s.get("cluster-cidr"), DNS: s.clusterDNS(), Domain: s.get("cluster-domain"), API: local,
		Certificates: map[string]pair{
			"serving-kubelet":       newServing(s.tls("server-ca"), name, name, ip),
			"client-kubelet":        newClient(clients, "system:node:"+name, "system:nodes"),
			"client-kube-proxy":     newClient(clients, "system:kube-proxy"),
			"client-k3s-controller": newClient(clients, "system:k3s-controller"),
		},
	}, nil
}

// membership is what a further server needs.
type membership struct {
	// Files are relative to the data directory.
	Files map[string]string
	Peers string
}

func (s *server) admitServer(name, ip string) (m membership, err error) {
	files := []string{s.tls("service.key"), s.cred("passwd"), s.cred("encryption-config.json")}
	for ca := range authorities {
		files = append(files, s.tls(ca+".crt"), s.tls(ca+".key"))
	}
	m.Files = map[string]string{}
	for _, file := range files {
		if exists(file) {
			m.Files[strings.TrimPrefix(file, s.dir)] = read(file)
		}
	}
	m.Peers, err = s.addMember(name, ip)
	return m, err
}

// bootstrap joins another server if this one is new, and returns the members of etcd then.
func (s *server) bootstrap() string {
	if s.get("server") == "" || exists(s.path("server/db/etcd/member")) {
		return ""
	}
	var m membership
	s.ask(must(url.Parse(s.get("server"))).Host, "/v1-k3s/server-bootstrap", &m)
	for name, content := range m.Files {
		write(s.path(name), content, 0o600)
	}
	return m.Peers
}
