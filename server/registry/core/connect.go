package core

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/util/proxy"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/streaming/pkg/httpstream"

	"skiff/internal/kube/grant"
	"skiff/server/registry"
)

// NodeConn connects to nodes and their pods.
type NodeConn interface {
	// Node returns the address of a node's agent. Errors are API statuses.
	Node(ctx context.Context, name string) (*NodeAddress, error)
	// Network returns a transport to the addresses of a node and its pods. node is "" if the
	// address's node is unknown.
	Network(node string) http.RoundTripper
}

// NodeAddress is the address of the kubelet API of a node's agent.
type NodeAddress struct {
	// Scheme and Host are the parts of the URL. Host includes the port.
	Scheme, Host string
	// Transport authenticates with the API server's client certificate and verifies the node's
	// certificate. It must not use HTTP/2, which does not support upgrades.
	Transport http.RoundTripper
	// Insecure is like Transport, but does not verify the node's certificate. Clients can
	// request it.
	Insecure http.RoundTripper
}

// The verbs that discovery lists for connect subresources.
var (
	connectVerbs = []string{"create", "delete", "get", "patch", "update"}
	streamVerbs  = []string{"create", "get"}
)

// connection handles one request. The errors that it returns should be API statuses.
type connection func(w http.ResponseWriter, r *http.Request) error

// ServeHTTP handles the request and sends a returned error as a Status.
func (c connection) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := c(w, r); err != nil {
		writeStatus(w, err)
	}
}

func writeStatus(w http.ResponseWriter, err error) {
	var known apierrors.APIStatus
	if !errors.As(err, &known) {
		known = apierrors.NewInternalError(err)
	}
	status := known.Status()
	status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(status.Code))
	_ = json.NewEncoder(w).Encode(status) // the client is gone if this fails
}

// proxyErrors sends an error to a client whose request could not be forwarded.
type proxyErrors struct{}

func (proxyErrors) Error(w http.ResponseWriter, _ *http.Request, err error) {
	if _, ok := errors.AsType[*apierrors.StatusError](err); !ok {
		err = apierrors.NewServiceUnavailable("error trying to reach service: " + err.Error())
	}
	writeStatus(w, err)
}

// proxyConn is nodeConn for the proxy subresources. It requires permission to create the
// subresource for upgrades, because a WebSocket starts with a GET but can make changes, for
// example through exec in a node's API.
func (d Deps) proxyConn(r *http.Request) (NodeConn, error) {
	if httpstream.IsUpgradeRequest(r) {
		if err := d.mayCreate(r.Context()); err != nil {
			return nil, err
		}
	}
	return d.nodeConn()
}

func (d Deps) nodeConn() (NodeConn, error) {
	if d.Nodes == nil {
		return nil, apierrors.NewServiceUnavailable("this server cannot connect to nodes")
	}
	return d.Nodes, nil
}

// forward proxies a request to the path below on target and rewrites links in the response. If
// the URL ends without a slash at the subresource's name, clients that read are redirected to
// the URL with a slash, so that relative links work.
func forward(w http.ResponseWriter, r *http.Request, target *url.URL, transport http.RoundTripper, below string) {
	target.Path = below
	if below != "" || strings.HasSuffix(r.URL.Path, "/") {
		target.Path = "/" + strings.TrimPrefix(below, "/")
	}
	target.RawQuery = r.URL.RawQuery
	if httpstream.IsUpgradeRequest(r) {
		target, transport = upgradable(target, transport)
	}
	proxy.NewUpgradeAwareHandler(target, htmlLimiter{transport}, true, false, proxyErrors{}).ServeHTTP(w, r)
}

// nodeProxy serves nodes/proxy. It forwards to the agent's API or another port of the node.
func (d Deps) nodeProxy(_ registry.Objects, _, id, below string) (http.Handler, error) {
	scheme, name, port, ok := utilnet.SplitSchemeNamePort(id)
	if !ok {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("invalid node request %q", id))
	}
	return connection(func(w http.ResponseWriter, r *http.Request) error {
		conn, err := d.proxyConn(r)
		if err != nil {
			return err
		}
		node, err := conn.Node(r.Context(), name)
		if err != nil {
			return err
		}
		host, own, err := net.SplitHostPort(node.Host)
		if err != nil {
			return apierrors.NewInternalError(fmt.Errorf("address of node %s: %w", name, err))
		}
		if port == "" || port == own {
			forward(w, r, &url.URL{Scheme: node.Scheme, Host: node.Host}, node.Transport, below)
			return nil
		}
		if ip := net.ParseIP(host); ip != nil && !ip.IsGlobalUnicast() {
			return apierrors.NewBadRequest("address not allowed")
		}
		forward(w, r, &url.URL{Scheme: cmp.Or(scheme, "http"), Host: net.JoinHostPort(host, port)}, conn.Network(name), below)
		return nil
	}), nil
}

// podProxy serves pods/proxy. It forwards to a port of the pod, by default the first one in its
// spec.
func (d Deps) podProxy(s registry.Objects, namespace, id, below string) (http.Handler, error) {
	scheme, name, port, ok := utilnet.SplitSchemeNamePort(id)
	if !ok {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("invalid pod request %q", id))
	}
	return connection(func(w http.ResponseWriter, r *http.Request) error {
		conn, err := d.proxyConn(r)
		if err != nil {
			return err
		}
		pod, err := getPod(r.Context(), s, namespace, name)
		if err != nil {
			return err
		}
		host, err := podHost(pod, port)
		if err != nil {
			return err
		}
		forward(w, r, &url.URL{Scheme: cmp.Or(scheme, "http"), Host: host}, conn.Network(pod.Spec.NodeName), below)
		return nil
	}), nil
}

func podHost(pod *corev1.Pod, port string) (string, error) {
	for i := range pod.Spec.Containers {
		if ports := pod.Spec.Containers[i].Ports; port == "" && len(ports) > 0 {
			port = fmt.Sprint(ports[0].ContainerPort)
		}
	}
	ip := ""
	if len(pod.Status.PodIPs) > 0 && grant.HoldsAddresses(pod) {
		ip = pod.Status.PodIPs[0].IP
	}
	if parsed := net.ParseIP(ip); parsed == nil || !parsed.IsGlobalUnicast() {
		return "", apierrors.NewBadRequest("address not allowed")
	}
	if port != "" {
		return net.JoinHostPort(ip, port), nil
	}
	if strings.Contains(ip, ":") {
		return "[" + ip + "]", nil
	}
	return ip, nil
}

func getPod(ctx context.Context, s registry.Objects, namespace, name string) (*corev1.Pod, error) {
	obj, err := s.Get(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return nil, apierrors.NewInternalError(fmt.Errorf("get pod %s/%s: unexpected type %T", namespace, name, obj))
	}
	return pod, nil
}

// mayCreate returns an error unless the client may create the subresource that it connects to.
// Permission to get is not enough, although a WebSocket is opened with a GET.
func (d Deps) mayCreate(ctx context.Context) error {
	info, ok := request.RequestInfoFrom(ctx)
	if d.Authorizer == nil || !ok || info.Verb == "create" {
		return nil
	}
	u, ok := request.UserFrom(ctx)
	if !ok {
		return apierrors.NewInternalError(errors.New("no user found for request"))
	}
	decision, reason, err := d.Authorizer.Authorize(ctx, authorizer.AttributesRecord{
		User: u, Verb: "create", Namespace: info.Namespace, APIGroup: info.APIGroup, APIVersion: info.APIVersion,
		Resource: info.Resource, Subresource: info.Subresource, Name: info.Name, ResourceRequest: true, Path: info.Path,
	})
	if err != nil {
		return err
	}
	if decision != authorizer.DecisionAllow {
		return apierrors.NewForbidden(schema.GroupResource{Group: info.APIGroup, Resource: info.Resource}, info.Name, errors.New(reason))
	}
	return nil
}
