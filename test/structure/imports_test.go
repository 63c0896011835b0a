package structure_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// listed is a package in the output of `go list -json`.
type listed struct {
	ImportPath   string
	Doc          string
	GoFiles      []string
	Imports      []string
	TestImports  []string
	XTestImports []string
}

// name returns the package's directory relative to the project's root, "" for the root itself.
func (p listed) name() string { return below(p.ImportPath) }

const module = "skiff"

func below(importPath string) string {
	return strings.TrimPrefix(strings.TrimPrefix(importPath, module), "/")
}

func ours(importPath string) bool {
	return importPath == module || strings.HasPrefix(importPath, module+"/")
}

func packages(t *testing.T) []listed {
	t.Helper()
	all, err := list()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// list runs go list once for all tests.
var list = sync.OnceValues(func() ([]listed, error) {
	cmd := exec.Command("go", "list", "-json=ImportPath,Doc,GoFiles,Imports,TestImports,XTestImports", "./...")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, stderr.String())
	}
	var all []listed
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		all = append(all, p)
	}
})

// rule lists the packages of this project that the packages below a directory may import. All
// packages may also import the leaves, and the packages below themselves.
type rule struct {
	// of is a directory. If several rules apply to a package, the one with the longest directory is
	// used.
	of string
	// may has patterns: "a" is that package, "a/..." also includes all packages below it.
	may []string
	why string
}

// leaves are packages that do not depend on any component of Skiff. All packages may import them.
var leaves = []string{
	"internal/atomicfile", "internal/configfile", "internal/confine", "internal/connlimit", "internal/conntrack", "internal/crosssite", "internal/datadir", "internal/defaults", "internal/devicetaint", "internal/dirwalk", "internal/dirwatch", "internal/diskusage", "internal/distribution", "internal/grant", "internal/helmchart", "internal/hostnet", "internal/identity", "internal/imageshare", "internal/informers", "internal/ingressconfig", "internal/initsystem", "internal/linger", "internal/memory",
	"internal/metric", "internal/mounts", "internal/nearest", "internal/netnstest", "internal/networkpolicy", "internal/ociruntime", "internal/order", "internal/podfile", "internal/printable", "internal/process", "internal/prune", "internal/quantity", "internal/resourcemetrics", "internal/rmtree", "internal/runstate", "internal/safepath", "internal/seconds", "internal/tlsconfig", "internal/userlimit", "internal/version", "internal/volumeapi", "internal/volumes", "internal/wallclock", "internal/wellknown", "scripts",
	"internal/release", "internal/upgrade",
}

// access has the packages that a component needs to access the cluster through its API.
var access = []string{"internal/apiclient", "internal/clusterinfo", "internal/nodeutil", "internal/pki"}

// rules define the import directions in docs/architecture.md: main → internal/cli → server →
// {store, scheduler, agent}, agent → {runtime, proxy}.
var rules = []rule{
	{"", []string{"internal/cli"}, "main only calls the command line"},
	{"internal", access, "shared packages do not depend on components"},
	{"internal/cli", append([]string{"internal/cli/...", "server/...", "store/etcd", "store/offline", "agent/...", "proxy/...", "runtime/..."}, access...),
		"the command line configures the components and removes what they created, but has no logic of its own"},

	{"scripts", nil, "files for init systems are only embedded"},

	{"store", []string{"store/..."}, "a store handles keys and bytes, not objects"},
	{"runtime", []string{"runtime/..."}, "a runtime handles containers, not the cluster"},
	{"scheduler", append([]string{"scheduler/..."}, access...), "a scheduler accesses the cluster only through the API, so that it can run anywhere"},
	{"scheduler/plugins", []string{"scheduler/framework", "scheduler/plugins/..."}, "a plugin depends on the framework, not on the scheduling loop"},
	{"proxy", append([]string{"proxy/..."}, access...), "a proxy accesses the cluster only through the API, so that it can run without an agent"},

	{"agent", append([]string{"agent/...", "proxy", "runtime/..."}, access...), "only this package wires the components of an agent"},
	{"agent/node", append([]string{"agent/kubelet/...", "runtime/...", "proxy/..."}, access...), "only this package wires the components of a node: kubelet, runtime and proxy"},
	{"agent/kubelet", append([]string{"agent/kubelet/...", "runtime/cri/..."}, access...),
		"a kubelet accesses the cluster through the API, and containers through CRI, so that it works with any runtime"},
	{"agent/offline", append([]string{"agent/kubelet/..."}, access...), "a node stores the objects that its kubelet reads"},
	{"agent/join", access, "a node's identity does not depend on its components"},
	{"agent/tunnel", []string{"internal/tunnelproto"}, "both ends of a tunnel share its protocol, and nothing else"},

	{"server", append([]string{"server/...", "store/...", "scheduler", "agent/...", "proxy/...", "runtime/payload", "internal/tunnelproto"}, access...),
		"only this package wires the components of a server; the box's node runs in the same process, and a server joins with a token like an agent"},
	{"server/api", []string{"server/admission", "server/audit", "server/discovery", "server/fieldmanager", "server/flowcontrol", "server/openapi", "server/registry", "server/transcode", "server/typeconverter", "server/websocket", "server/weight", "store", "internal/clusterinfo"},
		"verbs work with any resource: they depend on the registry, not on its kinds"},
	{"server/openapi", []string{"server/api", "server/registry", "server/openapi/..."}, "the OpenAPI documents describe the resources that the API serves"},
	{"server/aggregator", []string{"server/api", "server/discovery", "server/openapi", "server/registry/apiregistration"},
		"the aggregator is told about APIServices and how to reach services, and does not interpret what it forwards"},
	{"server/crd", []string{"server/reconcile", "server/registry", "server/registry/table", "server/webhookclient", "store"},
		"a definition becomes a row of the registry; definitions are read from the store, because an informer would keep their schemas"},
	{"server/crd/crdtest", append([]string{"server/api", "server/crd", "server/reconcile"}, access...), "it wires an API server for tests"},
	{"server/discovery", []string{"server/registry"}, "discovery lists the resources in the registry"},
	{"server/fieldmanager", []string{"server/typeconverter"}, "managed fields depend on the structure of a kind, not on its rules"},
	{"server/transcode", nil, "the encodings of a kind follow from its Go type"},
	{"server/weight", nil, "the memory that an object takes follows from its Go type"},
	{"server/typeconverter", nil, "the structure of a kind follows from its Go type or its schema"},
	{"server/flowcontrol", nil, "priority and fairness depend on the request, not on how it is handled"},
	{"server/websocket", nil, "streams are converted to messages, whatever they contain"},
	{"server/registry", []string{"server/registry/...", "server/fieldmanager", "server/matchcondition", "server/policyexpression", "server/websocket", "server/weight", "store", "internal/nodeutil"}, "kinds define their own rules, and use the interface of the store"},
	{"server/registry/metrics", []string{"server/registry/...", "store"}, "the usage of nodes is read through their connections, as logs are"},
	{"server/matchcondition", nil, "match conditions are validated and evaluated by the same code"},
	{"server/webhookclient", nil, "webhooks are reached in the same way, whatever they review"},
	{"server/policyexpression", nil, "the expressions of policies are validated, checked and evaluated by the same code"},
	{"server/quota", nil, "writes are charged and objects are counted by the same code"},
	{"server/admission", []string{"server/admission/...", "server/quota", "server/authz/node", "server/matchcondition", "server/policyexpression", "server/webhookclient", "internal/nodeutil"},
		"plugins handle objects, not storage; the node authorizer's graph also limits what a node may write"},
	{"server/authn", []string{"server/authn/...", "server/registry", "server/externalhttp", "server/join", "internal/pki"}, "authentication returns the registry's errors; boxes join without credentials"},
	{"server/authz", []string{"server/authz/...", "server/externalhttp"}, "authorization depends on rules, and on webhooks if users configure them"},
	{"server/externalhttp", nil, "calls to services outside of the cluster do not depend on their purpose"},
	{"server/audit", []string{"internal/nodeutil"}, "an audit log handles requests, not their implementation"},
	{"server/encryption", []string{"server/adminapi", "server/registry", "server/registry/builtin", "internal/pki", "store"},
		"all values are encrypted between the registry and the store; the table lists the resources"},
	{"server/adminapi", nil, "skiff's own endpoints share the format of their responses"},
	{"server/backup", []string{"server/adminapi", "internal/pki", "store", "store/cluster", "store/fsm"}, "a backup contains a server's identities, files and state"},
	{"server/dashboard", []string{"server/adminapi", "server/authn/oidc"}, "the page is a client of the API; its server only adds files, issuers and the nodes' history"},
	{"server/carotation", []string{"server/adminapi", "internal/pki", "store"}, "the desired identities are in the store; their users are notified of changes"},
	{"server/join", []string{"server/adminapi", "internal/pki", "store"}, "tokens for agents are Secrets; those for servers are in the store, outside of the API"},
	{"server/networkpolicyfeed", nil, "the feed reads the cluster through informers, and knows nothing of how nodes enforce policies"},
	{"server/imagerelay", []string{"internal/nodeutil"}, "the relay decides which node gets an image, and does not interpret its content"},
	{"server/volumeadmin", []string{"server/adminapi", "internal/nodeutil"}, "volumes are listed and brought back through the API, and that of the nodes"},
	{"server/tunnel", []string{"internal/tunnelproto"}, "a tunnel identifies nodes by name, and does not interpret the data"},
	{"server/peertls", []string{"internal/pki"}, "servers identify one another by their certificates"},
	{"server/reconcile", append([]string{"server/reconcile/..."}, access...), "the engine accesses the cluster only through the API"},
	{"server/reconcile/controllertest", append([]string{"server/reconcile/...", "server/authz/bootstrap", "server/authz/rbac"}, access...), "controllers are tested under their default roles"},
	{"server/controllers", append([]string{"server/reconcile/...", "server/controllers/...", "server/externalhttp", "server/join", "server/policyexpression", "server/quota", "proxy/service"}, access...),
		"a controller accesses the cluster only through the API, so that it can run on any server"},
	{"server/manifests", append([]string{"server/adminapi", "server/manifests/...", "server/reconcile/..."}, access...), "manifests are only applied through the API, like by a user"},
	{"server/manifests/fileset", []string{"store"}, "the files are in the store, outside of the API, so that only administrators can write them"},
	{"server/manifests/folder", []string{"server/manifests/fileset", "store"}, "a server compares files, and does not apply them"},

	{"test", []string{"store/...", "server/...", "agent/...", "runtime/...", "proxy/...", "scheduler/...", "internal/...", "test/..."}, "tests may import everything"},
}

// ruleFor returns the rule with the longest directory that contains the package.
func ruleFor(name string) (best rule, ok bool) {
	for _, r := range rules {
		if in(name, r.of) && (!ok || len(r.of) > len(best.of)) {
			best, ok = r, true
		}
	}
	return best, ok
}

// in reports whether a package is in the directory or below it. The root only contains its own
// package.
func in(name, directory string) bool {
	return name == directory || directory != "" && strings.HasPrefix(name, directory+"/")
}

func (r rule) allows(name, imported string) bool {
	if in(imported, name) && name != "" {
		return true
	}
	for _, leaf := range leaves {
		if name != "" && in(imported, leaf) {
			return true
		}
	}
	for _, pattern := range r.may {
		directory, whole := strings.CutSuffix(pattern, "/...")
		if imported == directory || whole && in(imported, directory) {
			return true
		}
	}
	return false
}

func TestImportRules(t *testing.T) {
	for _, p := range packages(t) {
		r, ok := ruleFor(p.name())
		if !ok {
			t.Errorf("%s: there is no rule for its imports, add one to rules", p.ImportPath)
			continue
		}
		for _, imported := range p.Imports {
			if ours(imported) && !r.allows(p.name(), below(imported)) {
				t.Errorf("%s imports %s: %s", p.ImportPath, imported, r.why)
			}
		}
	}
}

// TestSiblings checks that the packages in a list do not import one another. Code that two of them
// share belongs next to the engine. Only the list itself imports them all.
func TestSiblings(t *testing.T) {
	for _, p := range packages(t) {
		for _, list := range []string{"server/controllers", "scheduler/plugins"} {
			if p.name() == list || !in(p.name(), list) {
				continue
			}
			for _, imported := range p.Imports {
				name := below(imported)
				if ours(imported) && in(name, list) && !in(name, p.name()) {
					t.Errorf("%s imports its sibling %s", p.ImportPath, imported)
				}
			}
		}
	}
}

// helper matches packages that exist for tests: they import testing, or contain fakes. The same
// applies to everything below test/.
var helper = regexp.MustCompile(`test$|^fakes?$`)

func isHelper(importPath string) bool {
	return in(below(importPath), "test") || helper.MatchString(path.Base(importPath))
}

func TestHelpersStayInTests(t *testing.T) {
	for _, p := range packages(t) {
		if isHelper(p.ImportPath) {
			continue
		}
		for _, imported := range p.Imports {
			if ours(imported) && isHelper(imported) {
				t.Errorf("%s imports %s, which is for tests", p.ImportPath, imported)
			}
			if imported == "testing" {
				t.Errorf("%s imports testing", p.ImportPath)
			}
		}
	}
}

// TestForeignImports checks that nothing imports k8s.io/kubernetes, which is not a library, and
// that store/mvcc does not depend on the replicated log.
func TestForeignImports(t *testing.T) {
	for _, p := range packages(t) {
		for _, imports := range [][]string{p.Imports, p.TestImports, p.XTestImports} {
			for _, imported := range imports {
				if imported == "k8s.io/kubernetes" || strings.HasPrefix(imported, "k8s.io/kubernetes/") {
					t.Errorf("%s imports %s: it is not published as a library", p.ImportPath, imported)
				}
				if in(p.name(), "store/mvcc") && strings.HasPrefix(imported, "github.com/hashicorp/") {
					t.Errorf("%s imports %s: revisions must not depend on replication", p.ImportPath, imported)
				}
			}
		}
	}
}

func TestPackageDocs(t *testing.T) {
	for _, p := range packages(t) {
		if len(p.GoFiles) > 0 && p.Doc == "" {
			t.Errorf("%s has no package comment: say what it is for", p.ImportPath)
		}
	}
}
