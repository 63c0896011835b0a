package structure_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// listed is a package in the output of `go list -json`.
type listed struct {
	Dir          string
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
	cmd := exec.Command("go", "list", "-json=Dir,ImportPath,Doc,GoFiles,Imports,TestImports,XTestImports", "./...")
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
		// The test cache sees neither what go list reads, nor to which directory other paths are relative.
		if _, err := os.ReadDir(p.Dir); err != nil {
			return nil, err
		}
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

// leaves are the directories of packages that do not depend on any component of Skiff. All packages may import them,
// except for those in notLeaves.
var leaves = []string{"internal", "scripts"}

// access has the packages that a component needs to access the cluster through its API.
var access = []string{"internal/kube/apiclient", "internal/protocol/clusterinfo", "internal/kube/nodeutil", "internal/pki"}

// notLeaves may only be imported where a rule says so.
var notLeaves = append([]string{"internal/cli", "internal/network/externalhttp", "internal/programs", "internal/protocol/tunnelproto"}, access...)

// rules define the import directions in docs/internals/architecture.md: main → internal/cli → server →
// {store, scheduler, agent}, agent → {runtime, proxy}.
var rules = []rule{
	{"", []string{"internal/cli"}, "main only calls the command line"},
	{"internal", access, "shared packages do not depend on components"},
	{"internal/cli", append([]string{"internal/cli/...", "server/...", "store/etcd", "store/offline", "agent/...", "proxy/...", "runtime/...", "internal/programs"}, access...),
		"the command line configures the components and removes what they created, but has no logic of its own"},

	{"internal/programs", []string{"internal/programs/..."}, "embedded programs run in processes of their own"},

	{"scripts", nil, "files for init systems are only embedded"},

	{"store", []string{"store/..."}, "a store handles keys and bytes, not objects"},
	{"runtime", []string{"runtime/...", "internal/programs"}, "a runtime handles containers, not the cluster"},
	{"scheduler", append([]string{"scheduler/..."}, access...), "a scheduler accesses the cluster only through the API, so that it can run anywhere"},
	{"scheduler/plugins", []string{"scheduler/framework", "scheduler/plugins/..."}, "a plugin depends on the framework, not on the scheduling loop"},
	{"proxy", append([]string{"proxy/..."}, access...), "a proxy accesses the cluster only through the API, so that it can run without an agent"},

	{"agent", append([]string{"agent/...", "proxy", "runtime/...", "internal/programs"}, access...), "only this package wires the components of an agent"},
	{"agent/node", append([]string{"agent/kubelet/...", "runtime/...", "proxy/...", "internal/programs"}, access...), "only this package wires the components of a node: kubelet, runtime and proxy"},
	{"agent/kubelet", append([]string{"agent/kubelet/...", "runtime/cri/..."}, access...),
		"a kubelet accesses the cluster through the API, and containers through CRI, so that it works with any runtime"},
	{"agent/offline", append([]string{"agent/kubelet/..."}, access...), "a node stores the objects that its kubelet reads"},
	{"agent/join", access, "a node's identity does not depend on its components"},
	{"agent/tunnel", []string{"internal/protocol/tunnelproto"}, "both ends of a tunnel share its protocol, and nothing else"},

	{"server", append([]string{"server/...", "store/...", "scheduler", "agent/...", "proxy/...", "internal/programs", "internal/protocol/tunnelproto"}, access...),
		"only this package wires the components of a server; the box's node runs in the same process, and a server joins with a token like an agent"},
	{"server/component", nil, "the order of start and stop does not depend on what the components do"},
	{"server/auth/credentials", []string{"server/auth/authn/token", "server/cluster/carotation", "server/cluster/join", "server/controllers/...", "internal/pki", "store"},
		"one guard stands before everything that accepts, signs or stores the cluster's credentials"},
	{"server/cluster/ranges", append([]string{"server/config"}, access...), "a server's ranges are compared with the cluster's through the API"},
	{"server/cluster/upgrader", []string{"server/cluster/tunnel", "server/controllers/upgrade", "server/state"}, "the controller reaches servers through the store's network, and agents through tunnels"},
	{"server/api", []string{"server/admission", "server/api/jsonlimit", "server/auth/audit", "server/api/discovery", "server/api/fieldmanager", "server/api/flowcontrol", "server/api/openapi", "server/registry", "server/api/transcode", "server/api/typeconverter", "server/api/websocket", "server/api/weight", "store", "internal/protocol/clusterinfo"},
		"verbs work with any resource: they depend on the registry, not on its kinds"},
	{"server/api/openapi", []string{"server/api", "server/registry", "server/api/openapi/..."}, "the OpenAPI documents describe the resources that the API serves"},
	{"server/extensions/aggregator", []string{"server/api", "server/api/discovery", "server/api/openapi", "server/registry/apiregistration"},
		"the aggregator is told about APIServices and how to reach services, and does not interpret what it forwards"},
	{"server/extensions/crd", []string{"server/controllers/reconcile", "server/registry", "server/registry/table", "server/api/jsonlimit", "server/admission/webhookclient", "store"},
		"a definition becomes a row of the registry; definitions are read from the store, because an informer would keep their schemas"},
	{"server/extensions/crd/crdtest", append([]string{"server/api", "server/extensions/crd", "server/controllers/reconcile"}, access...), "it wires an API server for tests"},
	{"server/api/discovery", []string{"server/registry"}, "discovery lists the resources in the registry"},
	{"server/api/fieldmanager", []string{"server/api/typeconverter"}, "managed fields depend on the structure of a kind, not on its rules"},
	{"server/api/transcode", nil, "the encodings of a kind follow from its Go type"},
	{"server/api/jsonlimit", []string{"server/api/weight"}, "JSON has the same limits, whoever sends it"},
	{"server/api/weight", nil, "the memory that an object takes follows from its Go type"},
	{"server/api/typeconverter", nil, "the structure of a kind follows from its Go type or its schema"},
	{"server/api/flowcontrol", nil, "priority and fairness depend on the request, not on how it is handled"},
	{"server/api/websocket", nil, "streams are converted to messages, whatever they contain"},
	{"server/registry", []string{"server/registry/...", "server/api/fieldmanager", "server/admission/matchcondition", "server/admission/policyexpression", "server/api/websocket", "server/api/weight", "store", "internal/kube/nodeutil"}, "kinds define their own rules, and use the interface of the store"},
	{"server/registry/metrics", []string{"server/registry/...", "server/api/jsonlimit", "store"}, "the usage of nodes is read through their connections, as logs are"},
	{"server/admission/matchcondition", nil, "match conditions are validated and evaluated by the same code"},
	{"server/admission/webhookclient", []string{"server/api/jsonlimit"}, "webhooks are reached in the same way, whatever they review"},
	{"server/admission/policyexpression", nil, "the expressions of policies are validated, checked and evaluated by the same code"},
	{"server/admission/quota", nil, "writes are charged and objects are counted by the same code"},
	{"server/admission", []string{"server/admission/...", "server/api/jsonlimit", "server/admission/quota", "server/auth/authz/node", "server/admission/matchcondition", "server/admission/policyexpression", "server/admission/webhookclient", "internal/kube/nodeutil"},
		"plugins handle objects, not storage; the node authorizer's graph also limits what a node may write"},
	{"server/auth/authn", []string{"server/auth/authn/...", "server/registry", "internal/network/externalhttp", "server/cluster/join", "internal/pki"}, "authentication returns the registry's errors; boxes join without credentials"},
	{"server/auth/authz", []string{"server/auth/authz/...", "internal/network/externalhttp"}, "authorization depends on rules, and on webhooks if users configure them"},
	{"server/auth/audit", []string{"internal/kube/nodeutil"}, "an audit log handles requests, not their implementation"},
	{"server/encryption", []string{"server/api/adminapi", "server/registry", "server/registry/builtin", "internal/pki", "store"},
		"all values are encrypted between the registry and the store; the table lists the resources"},
	{"server/api/adminapi", nil, "skiff's own endpoints share the format of their responses"},
	{"server/seed", append([]string{"server/admission/...", "server/config", "server/controllers/definitions", "server/controllers/ingress/translate", "server/controllers/reconcile/history",
		"server/encryption", "server/extensions/crd", "server/registry/...", "store/..."}, access...), "a seed has objects as a server would have stored them, but no server runs"},
	{"server/backup/nsrestore", []string{"server/backup", "server/encryption", "server/registry", "store", "store/fsm"}, "an archive has objects as the store had them"},
	{"server/backup/volumerepo", append([]string{"server/backup"}, access...), "the data of volumes goes where the archives do"},
	{"server/backup", []string{"server/api/adminapi", "server/manifests/folder", "internal/pki", "store", "store/cluster", "store/fsm"}, "a backup contains a server's identities, files and state, but not the data of applications"},
	{"server/problems", []string{"server/api/adminapi", "server/history", "server/registry", "store", "store/records", "internal/kube/nodeutil"},
		"the engine reads informers and this server's state; other components tell it their problems"},
	{"server/problems/rules", []string{"store", "internal/kube/nodeutil"}, "a rule is a function of a snapshot"},
	{"server/history", []string{"server/api/adminapi", "server/registry", "store", "store/records", "internal/kube/nodeutil"}, "the history sees the registry's writes, and is kept outside of the API"},
	{"server/notify", []string{"server/api/adminapi", "store", "store/records"}, "notifications get problems, and do not look at the cluster"},
	{"server/dashboard", []string{"store", "server/api/adminapi", "server/auth/authn/oidc"}, "the page is a client of the API; its server only adds files, issuers, a search of keys and the nodes' history"},
	{"server/cluster/carotation", []string{"server/api/adminapi", "internal/pki", "store"}, "the desired identities are in the store; their users are notified of changes"},
	{"server/cluster/join", []string{"server/api/adminapi", "internal/pki", "store"}, "tokens for agents are Secrets; those for servers are in the store, outside of the API"},
	{"server/cluster/migration", append([]string{"server/cluster/join"}, access...), "the record of a move is in the Nodes; its boxes join with tokens, like all others"},
	{"server/cluster/networkpolicyfeed", nil, "the feed reads the cluster through informers, and knows nothing of how nodes enforce policies"},
	{"server/cluster/imagerelay", []string{"internal/kube/nodeutil"}, "the relay decides which node gets an image, and does not interpret its content"},
	{"server/volumeadmin", []string{"server/api/adminapi", "server/backup/...", "internal/kube/nodeutil"}, "volumes are listed and brought back through the API, that of the nodes, and their backups"},
	{"server/cluster/tunnel", []string{"internal/protocol/tunnelproto"}, "a tunnel identifies nodes by name, and does not interpret the data"},
	{"server/cluster/peertls", []string{"internal/pki"}, "servers identify one another by their certificates"},
	{"server/controllers/reconcile", append([]string{"server/controllers/reconcile/..."}, access...), "the engine accesses the cluster only through the API"},
	{"server/controllers/reconcile/controllertest", append([]string{"server/controllers/reconcile/...", "server/auth/authz/bootstrap", "server/auth/authz/rbac"}, access...), "controllers are tested under their default roles"},
	{"server/controllers", append([]string{"server/controllers/reconcile/...", "server/controllers/...", "internal/network/externalhttp", "server/cluster/join", "server/admission/policyexpression", "server/admission/quota", "proxy/service", "server/backup", "server/backup/volumerepo"}, access...),
		"a controller accesses the cluster only through the API, so that it can run on any server"},
	{"server/manifests", append([]string{"server/api/adminapi", "server/manifests/...", "server/controllers/reconcile/..."}, access...), "manifests are only applied through the API, like by a user"},
	{"server/manifests/fileset", []string{"store"}, "the files are in the store, outside of the API, so that only administrators can write them"},
	{"server/manifests/folder", []string{"server/manifests/application", "server/manifests/fileset", "store"}, "a server compares files, and does not apply them"},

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
	contains := func(directory string) bool { return in(imported, directory) }
	if name != "" && slices.ContainsFunc(leaves, contains) && !slices.ContainsFunc(notLeaves, contains) {
		return true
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
	const engine = "server/controllers/reconcile"
	for _, p := range packages(t) {
		for _, list := range []string{"server/controllers", "scheduler/plugins"} {
			if p.name() == list || !in(p.name(), list) || in(p.name(), engine) {
				continue
			}
			for _, imported := range p.Imports {
				name := below(imported)
				if ours(imported) && in(name, list) && !in(name, p.name()) && !in(name, engine) {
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
