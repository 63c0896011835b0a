package upgrade

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
)

// Resource is the resource of Upgrades. Its definition is in package definitions.
var Resource = schema.GroupVersionResource{Group: "upgrade.skiff.io", Version: "v1", Resource: "upgrades"}

// Name is the name of a cluster's only Upgrade.
const Name = "skiff"

// Upgrade says which version the servers and agents of the cluster should run.
type Upgrade struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              Spec   `json:"spec"`
	Status            Status `json:"status,omitzero"`
}

// Spec is what users want. After any change, nodes that have failed are tried again.
type Spec struct {
	// Version is the tag of a release, v0.3.0.
	Version string `json:"version"`
	// Mirror is the URL of a directory with the archives of that release, "" for the project's.
	Mirror string `json:"mirror,omitempty"`
	// Window limits when the upgrade of a node may begin, nil for any time.
	Window *Window `json:"window,omitempty"`
	// AgentSelector is a label selector for the nodes of agents, "" for all.
	AgentSelector string `json:"agentSelector,omitempty"`
	// TimeoutSeconds is how long the new version has to become Ready on a node, and MinReadySeconds how long
	// it must stay Ready before it replaces the old one. The definition has their defaults.
	TimeoutSeconds  int64  `json:"timeoutSeconds,omitempty"`
	MinReadySeconds *int64 `json:"minReadySeconds,omitempty"`
	// Attempt has no meaning. It can be changed to try again.
	Attempt int64 `json:"attempt,omitempty"`
}

// Phase is the state of the whole upgrade.
type Phase string

const (
	// Upgrading means that the controller is at work.
	Upgrading Phase = "Upgrading"
	// Scheduled means that it waits for the window.
	Scheduled Phase = "Scheduled"
	// Blocked means that it cannot continue now, and will when the cause is gone.
	Blocked Phase = "Blocked"
	// Failed means that the step is not allowed, or that the new version has failed on a node.
	Failed Phase = "Failed"
	// Complete means that all servers and all selected agents run the version.
	Complete Phase = "Complete"
)

// Status is what the controller has found. It is also all that the next leader needs to continue.
type Status struct {
	// ObservedGeneration and Version are those of the spec that the rest refers to.
	ObservedGeneration int64  `json:"observedGeneration,omitempty"`
	Version            string `json:"version,omitempty"`
	Phase              Phase  `json:"phase,omitempty"`
	// Message says what happens, or what to do.
	Message string `json:"message,omitempty"`
	// Upgraded of Total servers and agents run the version.
	Upgraded int64 `json:"upgraded"`
	Total    int64 `json:"total"`
	// Nodes are the others, those with problems first, at most maxListed.
	Nodes []NodeStatus `json:"nodes,omitempty"`
	// Current is the only node that may be restarting, and CurrentSince when it was chosen.
	Current      string       `json:"current,omitempty"`
	CurrentSince *metav1.Time `json:"currentSince,omitempty"`
	// Backup is the location of the backup from before the first server was stopped, and BackupServer the
	// server that has made it.
	Backup       string `json:"backup,omitempty"`
	BackupServer string `json:"backupServer,omitempty"`
	// Cluster is the identity of the store, which changes when a backup is restored.
	Cluster string `json:"cluster,omitempty"`
	// Conditions are Ready and Stalled, which GitOps tools wait for.
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// NodeStatus describes a server or an agent that is not upgraded.
type NodeStatus struct {
	Name string `json:"name"`
	// Version is the version that answers, "" if none does.
	Version string `json:"version,omitempty"`
	// Phase is Pending, Upgrading, Blocked or Failed.
	Phase   Phase  `json:"phase"`
	Message string `json:"message,omitempty"`
}

// Pending is the phase of a node that waits for its turn.
const Pending Phase = "Pending"

// Client reads and writes the cluster's Upgrade.
type Client struct{ api dynamic.ResourceInterface }

// NewClient returns a Client.
func NewClient(client dynamic.Interface) Client { return Client{client.Resource(Resource)} }

// Get returns the Upgrade.
func (c Client) Get(ctx context.Context) (*Upgrade, error) {
	return decode(c.api.Get(ctx, Name, metav1.GetOptions{}))
}

// Put creates the Upgrade or, if u has a resource version, replaces its spec.
func (c Client) Put(ctx context.Context, u *Upgrade) (*Upgrade, error) {
	o, err := encode(u)
	if err != nil {
		return nil, err
	}
	if u.ResourceVersion == "" {
		return decode(c.api.Create(ctx, o, metav1.CreateOptions{}))
	}
	return decode(c.api.Update(ctx, o, metav1.UpdateOptions{}))
}

func (c Client) putStatus(ctx context.Context, u *Upgrade) (*Upgrade, error) {
	o, err := encode(u)
	if err != nil {
		return nil, err
	}
	return decode(c.api.UpdateStatus(ctx, o, metav1.UpdateOptions{}))
}

func encode(u *Upgrade) (*unstructured.Unstructured, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(u)
	if err != nil {
		return nil, err
	}
	o := &unstructured.Unstructured{Object: fields}
	o.SetGroupVersionKind(Resource.GroupVersion().WithKind("Upgrade"))
	o.SetName(Name)
	return o, nil
}

func decode(o *unstructured.Unstructured, err error) (*Upgrade, error) {
	if err != nil {
		return nil, err
	}
	u := &Upgrade{}
	return u, runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, u)
}
