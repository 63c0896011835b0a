package helm

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/engine"

	"skiff/internal/protocol/helmchart"
)

// examples has an expression for each type with methods that a template can get hold of.
var examples = map[string]string{
	"*common.Capabilities": `.Capabilities`,
	"*common.KubeVersion":  `.Capabilities.KubeVersion`,
	"common.VersionSet":    `.Capabilities.APIVersions`,
	"common.Values":        `.Values`,
	"engine.files":         `.Files`,
	"*semver.Version":      `(semver "1.0.0")`,
	"semver.Version":       `(semver "1.0.0").IncMajor`,
	"time.Time":            `(now)`,
	"time.Month":           `(now).Month`,
	"time.Weekday":         `(now).Weekday`,
	"*time.Location":       `(now).Location`,
	"time.Duration":        `(mustToDuration 1)`,
}

// reachable has the types that templates can get hold of.
type reachable map[reflect.Type]bool

// addType adds a type, and those of its elements, fields and results. Templates can call the methods
// of a pointer to what is addressable.
func (r reachable) addType(t reflect.Type, addressable bool) {
	if addressable && t.Kind() == reflect.Struct {
		t = reflect.PointerTo(t)
	}
	if r[t] || t.Kind() == reflect.Interface {
		return
	}
	r[t] = true
	for method := range t.Methods() {
		r.addType(method.Type, false)
	}
	if addressable = t.Kind() == reflect.Pointer; addressable {
		t = t.Elem()
	}
	switch t.Kind() {
	case reflect.Func:
		if t.NumOut() > 0 {
			r.addType(t.Out(0), false)
		}
	case reflect.Map, reflect.Slice:
		r.addType(t.Elem(), t.Kind() == reflect.Slice)
	case reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() {
				r.addType(field.Type, addressable)
			}
		}
	}
}

// addValue also adds the types in maps of interfaces.
func (r reachable) addValue(value any) string {
	if v := reflect.ValueOf(value); v.IsValid() {
		r.addType(v.Type(), false)
		if v.Kind() == reflect.Map {
			for _, element := range v.Seq2() {
				r.addValue(element.Interface())
			}
		}
	}
	return ""
}

func reachableTypes(t *testing.T) reachable {
	r := reachable{}
	r.addValue(sprig.TxtFuncMap())
	c := &chart.Chart{Metadata: &chart.Metadata{Name: "app"}, Templates: []*common.File{{Name: "templates/t", Data: []byte("{{ add . }}")}}}
	values, err := util.ToRenderValues(c, nil, common.ReleaseOptions{}, nil)
	if err == nil {
		_, err = engine.Engine{CustomTemplateFuncs: template.FuncMap{"add": r.addValue}}.RenderWithContext(t.Context(), c, values)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestMethods checks that templates find all methods, although scripts/overlay only lets them find some names.
func TestMethods(t *testing.T) {
	unused := maps.Clone(examples)
	var calls []string
	for typ := range reachableTypes(t) {
		delete(unused, typ.String())
		if typ.NumMethod() > 0 && examples[typ.String()] == "" {
			t.Errorf("templates can call methods of %s: add it to examples, and to chart_names in scripts/overlay", typ)
			continue
		}
		for method := range typ.Methods() {
			calls = append(calls, examples[typ.String()]+"."+method.Name)
		}
	}
	if len(unused) > 0 {
		t.Errorf("these types were not found: %v", unused)
	}
	// Each call needs a process, and the lookup only depends on the name.
	name := func(call string) string { return call[strings.LastIndex(call, "."):] }
	slices.SortFunc(calls, func(a, b string) int { return strings.Compare(name(a)+" "+a, name(b)+" "+b) })
	for _, call := range slices.CompactFunc(calls, func(a, b string) bool { return name(a) == name(b) }) {
		// No method has this many parameters, so that it is found without being called.
		_, err := search(t, chartFile+"-- app/templates/t.yaml --\n{{ "+call+" 1 2 3 4 5 }}", helmchart.ImageSearch{Sources: []string{"app"}})
		if !strings.Contains(fmt.Sprint(err), "wrong number of args") {
			t.Errorf("%s: %v", call, err)
		}
	}
}
