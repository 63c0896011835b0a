package helm

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/kube"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"skiff/internal/programs/helm/chartrepo"
	"skiff/internal/protocol/helmchart"
)

// cluster is the connection to the API server, for the work on one release. It implements
// genericclioptions.RESTClientGetter without a kubeconfig and without caches on disk.
type cluster struct {
	release   *helmchart.Release
	helm      *action.Configuration
	records   *records
	lookups   *lookups
	config    *rest.Config
	client    kubernetes.Interface
	discovery discovery.CachedDiscoveryInterface
	mapper    meta.RESTMapper
	warnings  warnings
	kept      kept
}

func connect(socket *os.File, release *helmchart.Release) (*cluster, error) {
	// Helm's other drivers would connect to a database, or forget the release.
	if release.Driver != "secret" && release.Driver != "configmap" {
		return nil, fmt.Errorf("spec.driver must be secret or configmap, not %q", release.Driver)
	}
	conn, err := net.FileConn(socket)
	if err != nil {
		return nil, fmt.Errorf("connect to the server: %w", err)
	}
	transport, err := (&http2.Transport{AllowHTTP: true, StrictMaxConcurrentStreams: true}).NewClientConn(conn)
	if err != nil {
		return nil, fmt.Errorf("connect to the server: %w", err)
	}
	c := &cluster{release: release, helm: action.NewConfiguration(), kept: kept{}}
	c.config = &rest.Config{Host: "http://skiff", Transport: transport, QPS: -1, UserAgent: "helm/skiff", WarningHandler: &c.warnings}
	if c.client, err = kubernetes.NewForConfig(c.config); err != nil {
		return nil, err
	}
	c.discovery = memory.NewMemCacheClient(c.client.Discovery())
	c.mapper = restmapper.NewDeferredDiscoveryRESTMapper(c.discovery)
	kube.ManagedFieldsManager = "helm" // so that Helm's command line has no conflicts with this program
	if err := c.helm.Init(c, release.Namespace, release.Driver); err != nil {
		return nil, err
	}
	c.lookups = &lookups{cluster: c}
	c.helm.RESTClientGetter = c.lookups
	c.records = &records{Driver: c.helm.Releases.Driver, c: c}
	c.helm.KubeClient, c.helm.Releases.Driver = kubeClient{kube.New(c), c}, c.records
	return c, nil
}

// ToRESTConfig implements genericclioptions.RESTClientGetter.
func (c *cluster) ToRESTConfig() (*rest.Config, error) { return rest.CopyConfig(c.config), nil }

// ToDiscoveryClient implements genericclioptions.RESTClientGetter.
func (c *cluster) ToDiscoveryClient() (discovery.CachedDiscoveryInterface, error) {
	return c.discovery, nil
}

// ToRESTMapper implements genericclioptions.RESTClientGetter.
func (c *cluster) ToRESTMapper() (meta.RESTMapper, error) { return c.mapper, nil }

// ToRawKubeConfigLoader implements genericclioptions.RESTClientGetter. Helm only asks it for the namespace.
func (c *cluster) ToRawKubeConfigLoader() clientcmd.ClientConfig {
	return clientcmd.NewDefaultClientConfig(clientcmdapi.Config{}, &clientcmd.ConfigOverrides{Context: clientcmdapi.Context{Namespace: c.release.Namespace}})
}

// openStatic opens a file in the directory static of any server.
func (c *cluster) openStatic(ctx context.Context, name string) (io.ReadCloser, error) {
	return c.client.Discovery().RESTClient().Get().AbsPath("/static", name).Stream(ctx)
}

var dialer = net.Dialer{Timeout: 30 * time.Second}

// dial also knows the names of services, as a pod would.
func (c *cluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	if namespace, name, ok := chartrepo.Service(host); ok {
		service, err := c.client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
		if err == nil && net.ParseIP(service.Spec.ClusterIP) != nil {
			address = net.JoinHostPort(service.Spec.ClusterIP, port)
		}
	}
	return dialer.DialContext(ctx, network, address)
}

// warnings keeps the first warnings of the API server.
type warnings struct {
	mu    sync.Mutex
	texts []string
}

// HandleWarningHeader implements rest.WarningHandler.
func (w *warnings) HandleWarningHeader(_ int, _, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.texts) < 5 && !slices.Contains(w.texts, text) {
		w.texts = append(w.texts, text)
	}
}

func (w *warnings) list() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.texts)
}
