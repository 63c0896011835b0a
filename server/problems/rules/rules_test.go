package rules

import (
	"fmt"
	"path"
	"reflect"
	"regexp"
	goruntime "runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"skiff/store"
)

// TestRules runs the table of each rule. A case is a snapshot in YAML, in which @5m stands for five minutes ago, followed by
// a line "=> NAME PATTERN" for each problem of the report. All rules run, so a case also says that no other one speaks.
func TestRules(t *testing.T) {
	for _, r := range append([]rule{quorum}, all...) {
		name := strings.ToLower(path.Ext(goruntime.FuncForPC(reflect.ValueOf(r).Pointer()).Name())[1:])
		table, err := txtar.ParseFile("testdata/" + name + ".txtar")
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range table.Files {
			t.Run(name+"/"+c.Name, func(t *testing.T) {
				parts := strings.Split(strings.TrimSpace(string(c.Data)), "\n=> ")
				var got []string
				for _, p := range Evaluate(snapshot(t, parts[0])).Problems {
					got = append(got, fmt.Sprintf("%s %s; %s; %v expected=%t", p.Name, p.Cause, p.Advice, p.Applications, p.Expected))
				}
				if !slices.EqualFunc(got, parts[1:], func(text, want string) bool { return regexp.MustCompile("^" + want).MatchString(text) }) {
					t.Errorf("got %q, want %q", got, parts[1:])
				}
			})
		}
	}
}

func snapshot(t *testing.T, text string) *Cluster {
	in := struct {
		Cluster
		Event corev1.Event
	}{Now: time.Now(), Self: "a"}
	text = regexp.MustCompile(`@\d+[smh]`).ReplaceAllStringFunc(text, func(age string) string {
		d, _ := time.ParseDuration(age[1:])
		return strconv.Quote(in.Now.Add(-d).Format(time.RFC3339))
	})
	if err := yaml.UnmarshalStrict([]byte(text), &in); err != nil {
		t.Fatal(err)
	}
	if in.Warning = func(metav1.Object) corev1.Event { return in.Event }; in.Servers == nil {
		in.Servers = []store.Server{{ID: "a", Leader: true, Reachable: true}}
	}
	return &in.Cluster
}

func TestTenThousandFailingPods(t *testing.T) {
	c := snapshot(t, "pods: [{metadata: {namespace: quiet, name: p}, status: {phase: Failed}}]")
	for i := range 10_000 {
		c.Pods = append(c.Pods, &corev1.Pod{Namespace: "loud", Name: fmt.Sprint(i), Status: c.Pods[0].Status})
	}
	Sort(c.Pods)
	if rest := Evaluate(c).Problems[maxOfNamespace:]; len(rest) != 2 || rest[0].Subject.Namespace != "quiet" || !strings.HasPrefix(rest[1].Cause, "9980 more") {
		t.Errorf("%d more problems, beginning with %+v", len(rest), rest[:min(len(rest), 2)])
	}
}

func TestVolumesOfBoxWithK3sAreNotLost(t *testing.T) {
	c := snapshot(t, `
checked: [{name: VolumeUnreachable, severity: critical, objects: [{apiVersion: v1, kind: Node, name: b}]}]
nodes: [{metadata: {name: b, annotations: {skiff.io/migration: Waiting}}}]`)
	if got := Evaluate(c).Problems; len(got) != 1 || len(got[0].Symptoms) > 0 {
		t.Errorf("got %+v", got)
	}
}
