package results

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/ginkgo/v2/types"
)

const (
	pods = "[sig-node] Pods should be submitted and removed [Conformance]"
	dns  = "[sig-network] DNS should provide DNS for services [Conformance]"
	jobs = "[sig-apps] Job should apply changes to a job status [Conformance]"
)

func TestRead(t *testing.T) {
	f, err := os.Open("testdata/report.json")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	got, err := Read(f)
	if err != nil {
		t.Fatal(err)
	}
	want := Specs{
		{Name: "[sig-apps] Job left out by the focus", State: Missing},
		{Name: jobs, State: Skipped, Why: "needs three nodes"},
		{Name: "[sig-apps] Job under way at the end", State: Missing},
		{Name: dns, State: Failed, Why: "Told to stop trying after 2.001s."},
		{Name: pods, State: Passed},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if n := len(got.Ran()); n != 3 {
		t.Errorf("%d specs ran, want 3", n)
	}
	if _, err := Read(strings.NewReader("[")); err == nil {
		t.Error("half a report was read")
	}
}

func TestEarlyReturn(t *testing.T) {
	got := read(&types.SpecReport{LeafNodeText: pods, State: types.SpecStatePassed, CapturedGinkgoWriterOutput: "I1225 crd_util.go:84] " + noDefinition + ": not found\n"})
	if got.State != Failed || !strings.Contains(got.Why, "returned early") {
		t.Errorf("a spec that has tested nothing: %+v", got)
	}
}

func TestSummarize(t *testing.T) {
	var out strings.Builder
	specs := Specs{{Name: dns, State: Failed, Why: "no answer"}, {Name: pods, State: Passed}}
	if err := specs.Summarize(&out); err != nil {
		t.Fatal(err)
	}
	want := `                          passed  failed skipped
sig-network                    0       1       0
sig-node                       1       0       0
all                            1       1       0

failed: ` + dns + `
    no answer
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestPageIsReadAsWritten(t *testing.T) {
	page := Page{
		Text:   "# Conformance\n\n",
		Specs:  Specs{{Name: jobs, State: Skipped}, {Name: dns, State: Missing}, {Name: pods, State: Passed}},
		Others: "| | passed |\n|---|---:|\n| Probes | 1 |\n",
	}
	got, err := ParsePage(page.String())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(page, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if _, err := ParsePage("# Conformance\n"); err == nil {
		t.Error("a page without results was read")
	}
}

func TestMergeKeepsWhatDidNotRun(t *testing.T) {
	was := Specs{{Name: jobs, State: Failed}, {Name: pods, State: Passed}, {Name: "renamed", State: Passed}}
	got := was.Merge(Specs{{Name: jobs, State: Passed}}, []string{pods, dns, jobs})
	want := Specs{{Name: jobs, State: Passed}, {Name: dns, State: Missing}, {Name: pods, State: Passed}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestCompare(t *testing.T) {
	was := Specs{{Name: jobs, State: Failed}, {Name: dns, State: Passed}, {Name: pods, State: Passed}}
	worse, better := was.Compare(Specs{{Name: jobs, State: Passed}, {Name: dns, State: Skipped, Why: "no"}, {Name: "new", State: Failed}})
	if diff := cmp.Diff([]Change{{Spec{dns, Skipped, "no"}, Passed}}, worse); diff != "" {
		t.Errorf("worse (-want +got)\n%s", diff)
	}
	if diff := cmp.Diff([]Change{{Spec{jobs, Passed, ""}, Failed}}, better); diff != "" {
		t.Errorf("better (-want +got)\n%s", diff)
	}
}
