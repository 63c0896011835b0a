package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"reflect"
	"regexp"
	"strings"
)

// readLibraries reads the types of the API, and those of the kubelet's settings.
func (r release) readLibraries(open modules, oracle fs.FS) error {
	goMod, err := fs.ReadFile(oracle, "go.mod")
	if err != nil {
		return err
	}
	extensions := "k8s.io/apiextensions-api" // since v1.38
	if !bytes.Contains(goMod, []byte(extensions+" ")) {
		extensions = "k8s.io/apiextensions-apiserver"
	}
	for _, library := range []struct{ module, packages string }{
		{"k8s.io/api", "*/v*"},
		{"k8s.io/apimachinery", "pkg/apis/meta/v1"},
		{extensions, "pkg/apis/apiextensions/v1"},
		{"k8s.io/kube-aggregator", "pkg/apis/apiregistration/v1"},
		{"k8s.io/kubelet", "config/v1beta1"},
	} {
		files, err := open(library.module)
		if err != nil {
			return err
		}
		if err := eachFile(files, library.packages+"/*types*.go", r.readTypes); err != nil {
			return fmt.Errorf("%s: %w", library.module, err)
		}
	}
	return nil
}

// readTypes describes the fields in a Go file by their types, and the values of enumerations by their constants.
func (r release) readTypes(name string, text []byte) error {
	dir := path.Dir(name)
	pkg := path.Base(path.Dir(dir)) + "/" + path.Base(dir)
	if !r.matters(pkg) || strings.HasSuffix(name, "_test.go") {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for node := range ast.Preorder(file) {
		switch spec := node.(type) {
		case *ast.TypeSpec:
			r.addType(pkg+" "+spec.Name.Name, spec.Type)
		case *ast.ValueSpec:
			if enum, ok := spec.Type.(*ast.Ident); ok && enum.IsExported() && len(spec.Values) == 1 {
				r.facts[item{"value", pkg + " " + enum.Name + "." + spec.Names[0].Name}] = types.ExprString(spec.Values[0])
			}
		}
	}
	return nil
}

// matters reports whether Skiff may need a package, such as apps/v1beta2. The libraries keep beta
// versions long after upstream has stopped serving them.
func (r release) matters(pkg string) bool {
	group, version := path.Split(pkg)
	if !strings.Contains(version, "beta") || group == "config/" {
		return !isAlpha(pkg)
	}
	served := regexp.MustCompile(`^` + path.Clean(group) + `(\.\S+)?/` + version + ` `) // rbac is rbac.authorization.k8s.io
	for i := range r.facts {
		if i.class == "resource" && served.MatchString(i.name) {
			return true
		}
	}
	return false
}

var gateMarker = regexp.MustCompile(`(?m)^\+featureGate=(\S+)`)

func (r release) addType(name string, expr ast.Expr) {
	r.facts[item{"type", name}] = "declared"
	s, ok := expr.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range s.Fields.List {
		if field.Tag == nil {
			continue
		}
		goType := types.ExprString(field.Type)
		key, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
		if key == "" { // inline
			key = goType
		}
		i := item{"field", name + "." + key}
		r.facts[i] = goType
		for _, m := range gateMarker.FindAllStringSubmatch(field.Doc.Text(), -1) {
			r.gates[i] = append(r.gates[i], strings.Split(m[1], ",")...)
		}
	}
}

var alphaVersion = regexp.MustCompile(`^\S*v\d+alpha\d+`)

// isAlpha reports whether a name begins with an alpha version of an API group.
func isAlpha(name string) bool { return alphaVersion.MatchString(name) }
