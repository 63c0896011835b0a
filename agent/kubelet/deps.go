package kubelet

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"skiff/agent/kubelet/datamover"
	"skiff/agent/kubelet/objects"
	"skiff/agent/kubelet/pod"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/csi"
	"skiff/internal/protocol/imageshare"
	"skiff/runtime/cri"
)

// OfflineStore stores the data that pods need from the API server, so that they can be restarted
// without it.
type OfflineStore interface {
	objects.OfflineStore
	Tokens(next volume.Tokens) volume.Tokens
	Claims(next volume.Claims) volume.Claims
	RuntimeClasses(next pod.RuntimeClasses) pod.RuntimeClasses
	CSIReader(next csi.Reader) csi.Reader
	// ServerDown reports whether the API server is unavailable, which is then already logged.
	// ServerRecovered returns a channel that receives when the server is available again.
	ServerDown() bool
	ServerRecovered() <-chan struct{}
}

// Deps are the kubelet's external dependencies. Client, Runtime and Images are required.
type Deps struct {
	Client  kubernetes.Interface
	Runtime cri.Runtime
	Images  cri.Images
	// SandboxDir returns the directory of the files that the runtime creates for a sandbox, such as its
	// resolv.conf. If it is nil, they do not count as the pod's disk usage.
	SandboxDir func(id string) string
	// SandboxImage is the name of the image that sandboxes use. Metrics lack it if it is empty.
	SandboxImage string

	// Pods, Nodes and Services are informers for at least this node's pods, this node, and all
	// services. The caller runs them.
	Pods, Nodes, Services cache.SharedIndexInformer
	// Offline stores the objects that the kubelet reads individually, for use while the API server
	// is unavailable. If it is nil, nothing is stored. The informers above have their own store.
	Offline OfflineStore

	// ImagesChanged receives when images may have been added or removed. If it is nil, the kubelet
	// lists the images whenever it checks the runtime's status.
	ImagesChanged <-chan struct{}

	// ImageRelay sends the requests for images of other nodes to a server, and SharedImages are those that this
	// node gives to others. Both may be nil.
	ImageRelay   http.RoundTripper
	SharedImages imageshare.Store

	// ImageFallback is image.Config.Fallback.
	ImageFallback func() bool
	// ImportedImages are backed up with the volumes. It may be nil.
	ImportedImages datamover.Images
	// BackupProgram and FenceProgram return the paths of skiff-backup and volume-fence, and PermitDir is the latter's directory.
	BackupProgram, FenceProgram func() (string, error)
	PermitDir                   string
	// Recorder records events. If it is nil, events are written with Client.
	Recorder record.EventRecorder

	// Certificate returns the serving certificate of the node's API for each handshake. If it is
	// nil, the API is disabled.
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	// ClientCAs returns the CAs that verify client certificates at the node's API, including the
	// API server's.
	ClientCAs func() *x509.CertPool
	// Authorizer controls access to the node's API. If it is nil, the API server is asked.
	Authorizer authorizer.UnconditionalAuthorizer

	// OnPodCIDRs is called with the node's pod CIDRs when they become known and when they change.
	// If it fails, the node is NotReady and the call is retried.
	OnPodCIDRs func(cidrs []string) error
	// OtherPodNetwork means that pods bring the network, so that OnReady does not wait for it.
	OtherPodNetwork bool
	// OnReady is called once, when the API has a Ready status that this run has written. Until
	// then, the API may still have the status of the previous run. If the API server is down when
	// the node starts, OnReady is called when the node can run the pods that it has stored. It may
	// be nil.
	OnReady func()
	// Resumed is pod.Config.Resumed.
	Resumed func(types.UID, []corev1.PodIP)
	// EmbeddedRuntime is pod.Config.EmbeddedRuntime.
	EmbeddedRuntime bool
	// ConnectLAN is pod.Config.ConnectLAN.
	ConnectLAN pod.ConnectLAN
	// Reconnect is called if the API server did not respond to a lease renewal in time, because a
	// dead connection may not return an error. It may be nil.
	Reconnect func()
	// DefaultPod sets the defaults of a static pod. If it is nil, the manifest is used unchanged.
	DefaultPod func(*corev1.Pod)

	// Collectors are served together with the kubelet's metrics. They belong to other components on
	// the node.
	Collectors []prometheus.Collector

	Logger *slog.Logger
}
