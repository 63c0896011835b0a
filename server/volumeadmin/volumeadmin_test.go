package volumeadmin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

var (
	box     = &corev1.Node{Name: "box", Labels: map[string]string{corev1.LabelHostname: "box"}}
	other   = &corev1.Node{Name: "other"}
	live    = volumeapi.Volume{Name: "pv", Namespace: "shop", Claim: "data", Path: "/volumes/pv"}
	trashed = volumeapi.Volume{Name: "pv", Namespace: "shop", Claim: "data", Path: "/volumes/trash/pv", Deleted: time.Unix(1e9, 0)}
)

func claim(name, volume string) *corev1.PersistentVolumeClaim {
	c := &corev1.PersistentVolumeClaim{Namespace: "shop", Name: name, UID: "1"}
	c.Spec.VolumeName = volume
	return c
}

func newVolume(name string, node *corev1.Node, phase corev1.PersistentVolumePhase) *corev1.PersistentVolume {
	v := volumeapi.NewVolume(name, claim("data", name), node, "/volumes/"+name)
	v.Status.Phase = phase
	return v
}

func TestCompare(t *testing.T) {
	bound, released := newVolume("pv", box, corev1.VolumeBound), newVolume("pv", box, corev1.VolumeReleased)
	reserved := newVolume("pv", box, corev1.VolumeAvailable)
	reserved.Annotations[volumeapi.AnnotationChosen] = "true"
	has := func(v ...volumeapi.Volume) answer { return answer{Volumes: v} }
	for what, test := range map[string]struct {
		node          answer
		before, after *corev1.PersistentVolume
		awaited       bool
		want          string
		problems      int
	}{
		"in use":                    {node: has(live), before: bound, after: bound, want: "[Bound]"},
		"deleted":                   {node: has(trashed), want: "[Deleted]"},
		"being deleted":             {node: has(trashed), before: released, after: released, want: "[Deleted]"},
		"deleted after the backup":  {node: has(trashed), before: bound, after: bound, want: "[Bound]"},
		"created after the backup":  {node: has(live), want: "[Orphaned]", problems: 1},
		"deleted meanwhile":         {node: has(live), before: bound, want: "[]"},
		"being provisioned":         {node: has(live), awaited: true, want: "[]"},
		"provisioned meanwhile":     {node: has(), after: bound, want: "[]"},
		"not on the disk":           {node: has(), before: bound, after: bound, want: "[Missing]", problems: 1},
		"disk missing":              {node: answer{Inventory: volumeapi.Inventory{Incomplete: true}}, before: bound, after: bound, want: "[Unknown]"},
		"another node has its name": {node: has(trashed), before: newVolume("pv", other, corev1.VolumeBound), after: newVolume("pv", other, corev1.VolumeBound), want: "[Unknown Deleted]"},
		"undelete interrupted":      {node: has(live), before: reserved, after: reserved, want: "[Available]", problems: 1},
		"node silent":               {node: answer{err: errors.New("timeout")}, before: bound, after: bound, want: "[Unknown]"},
		"its node was renamed":      {node: has(live), before: newVolume("pv", other, corev1.VolumeBound), after: newVolume("pv", other, corev1.VolumeBound), want: "[Unknown]", problems: 1},
	} {
		o := objects{before: map[string]*corev1.PersistentVolume{}, after: map[string]*corev1.PersistentVolume{}, awaited: map[string]bool{"pv": test.awaited}}
		if o.before["pv"] = test.before; test.after != nil {
			o.after["pv"] = test.after
		}
		test.node.node = box
		r := compare([]answer{test.node}, o)
		var states []State
		for _, v := range r.Volumes {
			states = append(states, v.State)
		}
		if fmt.Sprint(states) != test.want || len(r.Problems) != test.problems || r.Problems == nil {
			t.Errorf("%s: %+v, want %s and %d problems", what, r, test.want, test.problems)
		}
	}
}

func TestCopies(t *testing.T) {
	copied := live
	copied.Path = "/ssd/pv"
	o := objects{after: map[string]*corev1.PersistentVolume{"pv": newVolume("pv", box, corev1.VolumeBound)}}
	r := compare([]answer{{node: box, Volumes: []volumeapi.Volume{copied, live}}}, o)
	if len(r.Volumes) != 1 || r.Volumes[0].Path != live.Path || len(r.Problems) != 1 || r.Problems[0].What != "node box: pods use /volumes/pv, not its copy /ssd/pv" {
		t.Errorf("%+v", r)
	}
}

func TestDisplaced(t *testing.T) {
	fresh, chosen := newVolume("new", box, corev1.VolumeBound), newVolume("chosen", box, corev1.VolumeBound)
	chosen.Annotations[volumeapi.AnnotationChosen] = "true"
	restored := newVolume("restored", box, corev1.VolumeBound)
	volumedata.SetStatus(restored, volumedata.Status{Last: volumedata.Transfer{Kind: volumedata.Restore, From: volumedata.Saved{Volume: "pv", Source: volumedata.Source{Target: "/nas"}}}})
	ending := claim("data", "new")
	ending.DeletionTimestamp = &metav1.Time{}
	for what, test := range map[string]struct {
		state State
		claim *corev1.PersistentVolumeClaim
		want  string
	}{
		"created again":            {Deleted, claim("data", "new"), "skiff volume undelete shop/data --replace"},
		"created again, retained":  {"Released", claim("data", "new"), "an earlier one that is released"},
		"created from an export":   {Deleted, claim("data", "pv"), "skiff volume undelete pv"},
		"somebody has decided":     {Deleted, claim("data", "chosen"), ""},
		"restored from its backup": {Deleted, claim("data", "restored"), ""},
		"another claim":            {Deleted, claim("other", "new"), ""},
		"no pod has used it":       {Deleted, claim("data", ""), ""},
		"deleted again":            {Deleted, ending, ""},
		"reported as orphaned too": {Orphaned, claim("data", "new"), ""},
	} {
		o := objects{after: map[string]*corev1.PersistentVolume{"new": fresh, "chosen": chosen, "restored": restored}}
		o.setClaims([]corev1.PersistentVolumeClaim{*test.claim})
		v := Volume{Volume: trashed, State: test.state}
		if got := o.displaced([]Volume{v, v}); len(got) != min(len(test.want), 1) || !strings.Contains(fmt.Sprint(got), test.want) {
			t.Errorf("%s: %v, want %q", what, got, test.want)
		}
	}
}

// TestDisplacedAmongSeveral checks that status does not offer what an earlier restore has left in the trash.
func TestDisplacedAmongSeveral(t *testing.T) {
	leftover := trashed
	leftover.Name, leftover.Deleted = "before-the-restore", trashed.Deleted.Add(-time.Hour)
	for _, last := range []volumeapi.Volume{trashed, live} {
		o := objects{after: map[string]*corev1.PersistentVolume{"new": newVolume("new", box, corev1.VolumeBound)}}
		if o.setClaims([]corev1.PersistentVolumeClaim{*claim("data", "new")}); last.Deleted.IsZero() {
			o.after["pv"] = newVolume("pv", box, corev1.VolumeReleased)
		}
		got := compare([]answer{{node: box, Volumes: []volumeapi.Volume{leftover, last}}}, o).Problems
		if len(got) != 1 || !strings.Contains(got[0].Do, "skiff volume undelete pv --replace") || !strings.Contains(got[0].Do, "skiff volume list --deleted") {
			t.Errorf("%s: got %v, want the last volume, and a hint at the other", last.Path, got)
		}
		o.after["new"] = newVolume("new", other, corev1.VolumeBound)
		got = compare([]answer{{node: box, Volumes: []volumeapi.Volume{leftover, last}}}, o).Problems
		if len(got) != 1 || !strings.Contains(got[0].Do, "skiff volume undelete shop/data --replace") {
			t.Errorf("%s: got %v, which must not vouch for a volume on another node", last.Path, got)
		}
	}
}

// TestInTrashElsewhere checks that status does not advise an undelete that would be refused.
func TestInTrashElsewhere(t *testing.T) {
	o := objects{after: map[string]*corev1.PersistentVolume{"pv": newVolume("pv", other, corev1.VolumeBound)}}
	o.setClaims([]corev1.PersistentVolumeClaim{*claim("data", "pv")})
	if got := o.displaced([]Volume{{Volume: trashed, Node: box.Name, State: Deleted}}); len(got) > 0 {
		t.Errorf("got %v, want no problem", got)
	}
	// The move has left the data from before it in the first node's trash.
	s, before := volumedata.Status{Elsewhere: box.Name}, trashed
	before.Name = "before-the-move"
	volumedata.SetStatus(o.after["pv"], s)
	if got := o.displaced([]Volume{{Volume: before, Node: other.Name, State: Deleted}}); len(got) > 0 {
		t.Errorf("got %v, want no problem", got)
	}
	s.Backup.Latest.Time = time.Unix(1e9, 0)
	if got := wayBack("shop/data", s, nil); !strings.HasSuffix(got, "failover shop/data --node "+box.Name) {
		t.Errorf("the advice for a missing volume is not the newest data: %s", got)
	}
}

// fakeNode answers all requests to nodes, and notes those that change something.
type fakeNode struct {
	volumeapi.Inventory
	volumeapi.Record
	changes []string
}

func (n *fakeNode) Request(_ context.Context, _, method, path string, request []byte) (*http.Response, error) {
	var response any = n.Inventory
	if method == http.MethodPost {
		response = volumeapi.Restored{Path: live.Path, Record: n.Record}
	}
	if method == http.MethodPost && !bytes.Contains(request, []byte("dryRun")) {
		n.changes = append(n.changes, path)
	}
	body, err := json.Marshal(response)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func post(n *fakeNode, client *fake.Clientset, order, more string) (int, string) {
	w := httptest.NewRecorder()
	s := &Server{Client: client, Nodes: volumeapi.Client{Nodes: n}}
	s.ServeHTTP(w, httptest.NewRequest(http.MethodPost, Path+order, strings.NewReader(`{"node":"box","name":"pv"`+more+`}`)))
	return w.Code, w.Body.String()
}

// TestRefusals checks that an order which does not fit changes nothing.
func TestRefusals(t *testing.T) {
	bound, ofCSI := newVolume("pv", box, corev1.VolumeBound), newVolume("new", box, corev1.VolumeBound)
	ofCSI.Annotations = nil
	byHand := newVolume("by-hand", box, corev1.VolumeBound)
	byHand.Spec.Local.Path = live.Path + "/photos"
	for what, test := range map[string]struct {
		order, more string
		stored      volumeapi.Volume
		noTrash     bool
		objects     []runtime.Object
		want        string
	}{
		"unknown volume":            {order: "purge", want: "has no volume pv"},
		"purge an orphan":           {order: "purge", stored: live, want: "not in the trash"},
		"purge a restored volume":   {order: "purge", stored: trashed, objects: []runtime.Object{bound}, want: "needs the data in the trash"},
		"delete a bound volume":     {order: "delete", stored: live, objects: []runtime.Object{bound}, want: "not orphaned"},
		"delete a reused directory": {order: "delete", stored: live, objects: []runtime.Object{byHand}, want: "by-hand uses the directory"},
		"take a reused directory":   {order: "undelete", stored: live, objects: []runtime.Object{byHand}, want: "by-hand uses the directory"},
		"take a bound volume":       {order: "undelete", more: `,"as":"thief/data"`, stored: live, objects: []runtime.Object{bound}, want: "PVC shop/data has it"},
		"volume of another node":    {order: "undelete", stored: live, objects: []runtime.Object{newVolume("pv", other, corev1.VolumeAvailable)}, want: "does not belong to the directory"},
		"invalid claim":             {order: "undelete", more: `,"as":"data"`, stored: trashed, want: "expected NAMESPACE/NAME"},
		"existing claim":            {order: "undelete", stored: trashed, objects: []runtime.Object{claim("data", "")}, want: "PVC shop/data exists"},
		"replace a CSI volume":      {order: "undelete", more: `,"replace":true`, stored: trashed, objects: []runtime.Object{claim("data", "new"), ofCSI}, want: "erased for good"},
		"replace where no trash is": {order: "undelete", more: `,"replace":true`, stored: live, noTrash: true, objects: []runtime.Object{claim("data", "new"), newVolume("new", box, corev1.VolumeBound)}, want: "erased for good"},
	} {
		n := &fakeNode{Volumes: []volumeapi.Volume{test.stored}, NoTrash: test.noTrash}
		client := fake.NewClientset(append(test.objects, box)...)
		if code, body := post(n, client, test.order, test.more); code < 400 || !strings.Contains(body, test.want) {
			t.Errorf("%s: %d %s", what, code, body)
		}
		for _, a := range client.Actions() {
			if !slices.Contains([]string{"get", "list"}, a.GetVerb()) {
				n.changes = append(n.changes, a.GetVerb())
			}
		}
		if len(n.changes) > 0 {
			t.Errorf("%s: changes %q", what, n.changes)
		}
	}
}

// TestRefusedClaim checks that the present claim stays, and the volume in the trash, if the new claim would be refused.
func TestRefusedClaim(t *testing.T) {
	for _, refusal := range []string{"exceeded quota", "denied by a policy"} {
		n := &fakeNode{Volumes: []volumeapi.Volume{trashed}}
		client := fake.NewClientset(box, claim("data", ""), &corev1.Namespace{Name: "shop"})
		client.PrependReactor("create", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewForbidden(corev1.Resource("persistentvolumeclaims"), "data", errors.New(refusal))
		})
		_, body := post(n, client, "undelete", `,"replace":true`)
		deletes := slices.ContainsFunc(client.Actions(), func(a clienttesting.Action) bool { return a.GetVerb() == "delete" })
		if !strings.Contains(body, "nothing was changed") || !strings.Contains(body, refusal) || deletes || len(n.changes) > 0 {
			t.Errorf("%s: %s, deletes: %t, on the node: %q", refusal, body, deletes, n.changes)
		}
	}
}

// TestHostileRecord checks that a node cannot have the server create objects for anything but its own directory.
func TestHostileRecord(t *testing.T) {
	pv, last := newVolume("secrets", other, corev1.VolumeBound), claim("data", "secrets")
	pv.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{NodeStageSecretRef: &corev1.SecretReference{Name: "root"}}}
	last.Namespace, last.Finalizers, last.OwnerReferences = "kube-system", []string{"x"}, []metav1.OwnerReference{{UID: "gone"}}
	n := &fakeNode{Volumes: []volumeapi.Volume{trashed}, Claim: last, Volume: pv}
	client := fake.NewClientset(box)
	if code, body := post(n, client, "undelete", `,"as":"shop/data"`); code != http.StatusOK {
		t.Fatal(code, body)
	}
	got, err := client.CoreV1().PersistentVolumes().Get(t.Context(), "pv", metav1.GetOptions{})
	if err != nil || got.Spec.CSI != nil || volumeapi.HostnameOf(got) != "box" || got.Spec.ClaimRef.Namespace != "shop" {
		t.Errorf("volume: %+v, %v", got, err)
	}
	c, err := client.CoreV1().PersistentVolumeClaims("shop").Get(t.Context(), "data", metav1.GetOptions{})
	if err != nil || c.Spec.VolumeName != "pv" || len(c.Finalizers)+len(c.OwnerReferences) > 0 {
		t.Errorf("claim: %+v, %v", c, err)
	}
}

func TestWayToMove(t *testing.T) {
	inFolder := metav1.ObjectMeta{Annotations: map[string]string{volumeapi.AnnotationFolder: "manifests/wiki"}}
	for _, v := range []subject{{pv: &corev1.PersistentVolume{ObjectMeta: inFolder}}, {pods: []corev1.Pod{{ObjectMeta: inFolder}}}} {
		if got := v.wayToMove("usual"); !strings.Contains(got, "skiff manifest apply") {
			t.Errorf("for a Compose application: %s", got)
		}
	}
	if got := (&subject{pods: []corev1.Pod{{}}}).wayToMove("usual"); got != "usual" {
		t.Errorf("for other pods: %s", got)
	}
}
