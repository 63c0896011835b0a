package deployment_test

import (
	"context"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	appsclient "k8s.io/client-go/kubernetes/typed/apps/v1"

	"skiff/server/controllers/deployment"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/controllers/replicaset"
)

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	d, err := deployment.New(meddler{e.Client}, e.Informers, e.Events, e.Clock)
	if err != nil {
		return nil, err
	}
	rs, err := replicaset.New(e.Client, e.Informers, e.Events, e.Clock)
	return []reconcile.Controller{d, rs}, err
}

// meddler changes the pod template of each new ReplicaSet of a Deployment with the name "meddled", like an admission policy.
type meddler struct {
	kubernetes.Interface
}

type meddledApps struct {
	appsclient.AppsV1Interface
}

type meddledSets struct {
	appsclient.ReplicaSetInterface
}

func (m meddler) AppsV1() appsclient.AppsV1Interface { return meddledApps{m.Interface.AppsV1()} }

func (m meddledApps) ReplicaSets(namespace string) appsclient.ReplicaSetInterface {
	return meddledSets{m.AppsV1Interface.ReplicaSets(namespace)}
}

func (m meddledSets) Create(ctx context.Context, rs *appsv1.ReplicaSet, opts metav1.CreateOptions) (*appsv1.ReplicaSet, error) {
	if strings.HasPrefix(rs.Name, "meddled-") {
		rs = rs.DeepCopy()
		rs.Spec.Template.Labels["added"] = "yes"
	}
	return m.ReplicaSetInterface.Create(ctx, rs, opts)
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3, 5, 7) }
