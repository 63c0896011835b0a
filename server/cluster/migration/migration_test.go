package migration

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/pki"
	. "skiff/internal/protocol/handover"
	"skiff/server/cluster/join"
)

const secret = "0123456789abcdef"

// cluster has the first server a, which has moved, the server b and the agent c.
type cluster struct {
	*testing.T
	s *Service
}

func newCluster(t *testing.T) *cluster {
	p, err := pki.Open(pki.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	node := func(name string, phase Phase, plan string) *corev1.Node {
		return &corev1.Node{Name: name, Annotations: map[string]string{PhaseAnnotation: string(phase), PlanAnnotation: plan}}
	}
	client := fake.NewSimpleClientset(
		node("a", Verifying, `{"role": "server", "ready": {"StatefulSet shop/web": 1}}`), node("b", Waiting, `{"role": "server"}`),
		node("c", Waiting, `{"role": "agent", "pods": {"StatefulSet shop/db": 1}, "ready": {"StatefulSet shop/db": 1}, "volumes": [{"name": "pv"}]}`))
	c := &cluster{t, &Service{
		Client: client, PKI: p, ServerTokens: &join.ServerTokens{Now: time.Now},
		URL: func() string { return "https://a:6443" }, IsServer: func(name string) bool { return name == "a" },
	}}
	if lines := c.ask(AdminPath, Request{Action: List}, "").Lines; lines != nil {
		t.Errorf("before the first box has moved: %v", lines)
	}
	c.ask(AdminPath, Request{Action: Complete, Node: "a"}, "")
	return c
}

func (c *cluster) must(_ any, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// ask sends a request. want is a part of the refusal, "" for none.
func (c *cluster) ask(path string, q Request, want string) (answer Response) {
	c.Helper()
	nodes, pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil), cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	all, _ := c.s.nodes(c.Context())
	for _, n := range all {
		c.must(nil, nodes.Add(n))
	}
	list, _ := c.s.Client.CoreV1().Pods("").List(c.Context(), metav1.ListOptions{})
	for _, p := range list.Items {
		c.must(nil, pods.Add(&p))
	}
	c.s.Nodes, c.s.Pods = corelisters.NewNodeLister(nodes), corelisters.NewPodLister(pods)
	body, _ := json.Marshal(q)
	w := httptest.NewRecorder()
	c.s.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)))
	if want == "" && w.Code != http.StatusOK || want != "" && (w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), want)) {
		c.Fatalf("%+v: got %d %s, want %q", q, w.Code, w.Body, want)
	}
	_ = json.Unmarshal(w.Body.Bytes(), &answer) // a refusal is no JSON
	return answer
}

// token returns ID.SECRET of a node's line.
func (c *cluster) token(node string) string {
	lines := c.ask(AdminPath, Request{Action: List}, "").Lines
	token, err := pki.ParseToken(lines[slices.IndexFunc(lines, func(l Line) bool { return l.Node == node })].Token)
	c.must(nil, err)
	return token.ID + "." + token.Secret
}

func (c *cluster) asC(action Action, want string) Response {
	c.Helper()
	return c.ask(BoxPath, Request{Action: action, Node: "c", Secret: secret}, want)
}

func (c *cluster) begin() Response {
	c.Helper()
	return c.ask(BoxPath, Request{Action: Begin, Node: "c", Role: Agent, Token: c.token("c"), Secret: secret}, "")
}

func (c *cluster) setReady(node string) {
	c.must(c.s.Client.CoreV1().Nodes().PatchStatus(c.Context(), node, []byte(`{"status":{"conditions":[{"type":"Ready","status":"True"}]}}`)))
}

// setPod replaces the pod of a StatefulSet. state is ready, running, or the reason why it waits.
func (c *cluster) setPod(name, node, state string) {
	p := &corev1.Pod{Name: name, OwnerReferences: []metav1.OwnerReference{{Kind: "StatefulSet", Name: name, Controller: new(true)}}}
	p.Spec = corev1.PodSpec{NodeName: node, RestartPolicy: corev1.RestartPolicyAlways}
	p.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	if state == "ready" {
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	} else if state != "running" {
		p.Status.ContainerStatuses[0].State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: state}}
	}
	pods := c.s.Client.CoreV1().Pods("shop")
	_ = pods.Delete(c.Context(), name, metav1.DeleteOptions{}) // there may be none
	c.must(pods.Create(c.Context(), p, metav1.CreateOptions{}))
}

func TestLineIsForOneBox(t *testing.T) {
	c := newCluster(t)
	token := c.token("c")
	for _, q := range []Request{
		{Node: "b", Role: Server, Token: token}, {Node: "c", Role: Server, Token: token}, {Node: "d", Role: Agent, Token: token}, {Node: "c", Role: Agent},
	} {
		q.Action, q.Secret = Begin, secret
		c.ask(BoxPath, q, "the token is not for")
	}
	c.ask(BoxPath, Request{Action: Finish, Node: "c", Token: token}, "has not begun")
	describe := Request{Action: Describe, Node: "c", Role: Agent, Token: token}
	if got := c.ask(BoxPath, describe, ""); len(got.Plan.Volumes) != 1 || !slices.Equal(got.Waiting, []string{"b"}) {
		t.Errorf("got %+v", got)
	}
	joining, err := pki.ParseToken(c.begin().JoinToken)
	c.must(nil, err)
	stored, err := c.s.Client.CoreV1().Secrets(join.Namespace).Get(t.Context(), join.SecretName(joining.ID), metav1.GetOptions{})
	c.must(nil, err)
	if got, err := join.FromSecret(stored); err != nil || TokenNode(got.Groups) != "c" {
		t.Errorf("the join token has the groups %v: %v", got.Groups, err)
	}
	c.asC(List, "unknown action")
	c.setReady("c")
	c.ask(BoxPath, describe, "is joining from another box")
	c.asC(Complete, "")
	c.ask(BoxPath, describe, "the token is not for")
}

func TestVerify(t *testing.T) {
	c := newCluster(t)
	want := func(failed, notReady string) {
		t.Helper()
		if got := c.asC(Verify, ""); strings.Join(got.Failed, "; ") != failed || strings.Join(got.NotReady, "; ") != notReady {
			t.Errorf("got %q and %q, want %q and %q", got.Failed, got.NotReady, failed, notReady)
		}
	}
	const db, web = "StatefulSet shop/db on c: pod db: ", "StatefulSet shop/web on a: pod web: not ready"
	c.setPod("db", "c", "ready") // from an earlier attempt
	c.begin()
	want(db+"not ready; node c is not Ready", "")
	c.setReady("c")
	c.setPod("db", "c", "ErrImagePull")
	want(db+"ErrImagePull", "")
	c.setPod("db", "c", "running")
	want("", db+"not ready") // it may need b
	c.must(nil, c.s.Client.CoreV1().Nodes().Delete(t.Context(), "b", metav1.DeleteOptions{}))
	c.setPod("web", "a", "running")
	want(db+"not ready", web)
	c.setPod("db", "c", "ready")
	want("", web)
}

func TestWayBack(t *testing.T) {
	c := newCluster(t)
	undo := Request{Action: CheckUndo, Node: "a"}
	c.ask(AdminPath, undo, "")
	c.begin()
	c.ask(AdminPath, undo, "first run `skiff migrate undo` on c")
	c.asC(Complete, "")
	c.setPod("db", "a", "ready")
	c.asC(Return, "k3s would run StatefulSet shop/db on this box")
	if lines := c.ask(AdminPath, Request{Action: List}, "").Lines; len(lines) != 1 {
		t.Errorf("held after a refusal: %v", lines)
	}
	c.setPod("db", "c", "ready")
	c.asC(Return, "")
	c.ask(AdminPath, undo, "must go back last")
	c.asC(Returned, "")
	c.asC(Complete, "has gone back")
	c.ask(AdminPath, undo, "")

	c.begin()
	c.asC(Complete, "")
	c.asC(CheckFinish, "give up b")
	c.asC(Finish, "give up b")
	c.must(nil, c.s.Client.CoreV1().Nodes().Delete(t.Context(), "b", metav1.DeleteOptions{}))
	c.ask(AdminPath, Request{Action: CheckFinish}, "")
	c.asC(CheckFinish, "")
	c.ask(AdminPath, undo, "must go back last")
	c.ask(AdminPath, Request{Action: Finish}, "")
	c.asC(CheckFinish, "")
	c.asC(Finish, "")
	c.asC(Return, "was finished on another box")
	c.ask(AdminPath, undo, "also runs on c, with no way back")
	undo.OtherBoxes = true
	c.ask(AdminPath, undo, "has ended it for all")
}

// TestAsk sends a refusal through client-go.
func TestAsk(t *testing.T) {
	server := httptest.NewServer(newCluster(t).s)
	defer server.Close()
	api := kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL}).Discovery().RESTClient()
	if _, err := Ask(t.Context(), api, Request{Action: Finish}); !errors.As(err, new(Refusal)) || !strings.HasSuffix(err.Error(), "give up b, c") {
		t.Errorf("got %v", err)
	}
}
