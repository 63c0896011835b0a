package volumebackup

import (
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup"
	"skiff/server/backup/volumerepo"
)

// askedNodes grants all requests, and records their verbs.
type askedNodes []string

func (a *askedNodes) Do(_ string, req *http.Request) (*http.Response, error) {
	*a = append(*a, path.Base(req.URL.Path))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

// TestLateNode checks that the data on a node that connects late after a restore of the cluster is not overlooked, and
// does not expire.
func TestLateNode(t *testing.T) {
	live := volumedata.Report{Volumes: []volumedata.Held{{Path: "/volumes/pv"}}}
	trashed := volumedata.Report{Volumes: []volumedata.Held{{Path: "/volumes/trash/pv", Trashed: true}}}
	restore := volumedata.Transfer{ID: "1", Kind: volumedata.Restore, Empty: true}
	for name, tc := range map[string]struct {
		report    volumedata.Report
		status    volumedata.Status
		elsewhere string
		again     bool
	}{
		"moved there":               {live, volumedata.Status{Last: restore}, "late", true},
		"moved there, and deleted":  {trashed, volumedata.Status{Last: restore}, "late", true},
		"moved back, and deleted":   {trashed, volumedata.Status{Former: []string{"late"}}, "late", true},
		"during the volume restore": {live, volumedata.Status{Transfer: restore}, "", true},
		"deleted, during it":        {trashed, volumedata.Status{Transfer: restore}, "", true},
		"never there":               {volumedata.Report{}, volumedata.Status{Transfer: restore}, "", false},
		"expired":                   {volumedata.Report{}, volumedata.Status{Elsewhere: "late"}, "", false},
		"disk missing":              {volumedata.Report{Incomplete: true}, volumedata.Status{Elsewhere: "late"}, "late", false},
	} {
		t.Run(name, func(t *testing.T) {
			first := &corev1.Node{Name: "first"}
			pv := volumeapi.NewVolume("pv", &corev1.PersistentVolumeClaim{}, first, "/volumes/pv")
			volumedata.SetStatus(pv, tc.status)
			v := &volume{PersistentVolume: pv, status: tc.status, node: first.Name}
			var asked askedNodes
			repos := &volumerepo.Service{Server: &backup.Server{}}
			repos.Nodes.Nodes = &asked
			n := &nodeRun{reconciler: &reconciler{client: fake.NewClientset(pv), repos: repos}, node: "late", report: tc.report}
			if err := n.compare(t.Context(), v); err != nil {
				t.Fatal(err)
			}
			if again := n.result.RequeueAfter > 0; v.status.Elsewhere != tc.elsewhere || again != tc.again {
				t.Errorf("elsewhere %q, again %t; want %q, %t", v.status.Elsewhere, again, tc.elsewhere, tc.again)
			}
			held := tc.report.Find("pv")
			if postponed := slices.Contains(asked, "postpone"); postponed != (held != nil && held.Trashed) {
				t.Errorf("the node has %+v, and was asked to %q", held, asked)
			}
		})
	}
}
