package structure_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"testing"
)

// removers are all functions of the product that remove a tree of files, with what they remove. Only the first may
// touch a volume. Before you add one, ask whose files these are, and what proves it.
var removers = map[string]string{
	"agent/kubelet/localvolume.erase": "volumes",

	"agent/kubelet/pod.tearDown":               "the logs of a pod that has ended",
	"agent/kubelet/volume.TearDown":            "the directory of such a pod, after its mounts; rmtree stays out of those that are left",
	"agent/kubelet/volume.removeOld":           "earlier versions of the files in a projected volume",
	"internal/programs/backup/restorer.vacate": "files in a copy that no pod has yet, and that the backup or the original lacks",
	"internal/cli/install.removeMade":          "the logs that an installation has recorded as its own",
	"internal/files/copytree.clearStage":       "its own copy, if that is unfinished, or the volume has these names already",
	"internal/files/datadir.NewReplacement":    "the staged state of a restore or rejoin that was given up",
	"internal/files/datadir.Close":             "the same",
	"internal/files/datadir.steps":             "the plan of a restore or rejoin that is complete",
	"internal/files/datadir.removeAll":         "the entries of the tables in entries.go, at an uninstall",
	"internal/host/initsystem.forget":          "runit's state of Skiff's service",
	"internal/migrate/move.removeTree":         "the parts of k3s that Removals lists, without volumes and what is mounted",
	"runtime/cni.Remove":                       "the addresses of pods, in /run",
	"runtime/containerd.Cleanup":               "unused snapshots",
	"runtime/containerd.discard":               "the runtime's directories after damage, once the images' files are linked elsewhere and nothing is mounted",
	"runtime/containerd.restoreImages":         "those links, once all imported images are back",
	"runtime/containerd.removeDeletedBundles":  "the bundles of deleted containers",
	"runtime/containerd.removeStoppedFiles":    "resolv.conf and its neighbors, of a sandbox that has stopped",
	"runtime/containerd.removeOrphanedVolumes": "the VOLUMEs of an image, once their container has been removed",
	"runtime/containerd.removeDir":             "the runtime's directories, at an uninstall",
	"runtime/containerd/tasks.Delete":          "the state of a process that was executed in a container",
	"runtime/containerd/tasks.loadContainer":   "the same, after a restart",
	"runtime/containerd/tasks.destroy":         "runc's state of a container that has no processes, in /run",
	"runtime/containerd/tasks.mountVolatile":   "the mark that overlayfs has left in its own work directory",
	"runtime/containerd/tasks.remove":          "the bundle of a container",
	"internal/programs.Prune":                  "the embedded executables of earlier versions",
	"server/seed.Try":                          "the temporary directory with the keys of a trial",
	"store/cluster.bootstrap":                  "the state of a store that has never had a cluster",
	"store/cluster.removeAllButSeed":           "what an interrupted start from a backup has left",
	"store/fsm.openState":                      "a state file that is rebuilt from the log",
	"store/fsm.replaceState":                   "a state file that a snapshot replaces",
	"store/fsm.rewrite":                        "an unfinished copy of the state file",
	"store/raftlog.OpenStable":                 "the former file with Raft's term and vote",
	"store/raftlog.createStable":               "an unfinished file with Raft's term and vote",
}

// TestRemovers checks that one function removes the data of volumes.
func TestRemovers(t *testing.T) {
	found := map[string]bool{}
	for _, p := range packages(t) {
		if name := p.name(); isHelper(p.ImportPath) || in(name, "test") || name == "server/api/openapi/generate" {
			continue
		}
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.name(), name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, decl := range file.Decls {
				if removesTree(decl) {
					found[p.name()+"."+declName(decl)] = true
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if removers[name] == "" {
			t.Errorf("%s removes a tree of files: make sure that it cannot reach a volume or a user's files, and add it to removers", name)
		}
	}
	for name := range removers {
		if !found[name] {
			t.Errorf("%s removes nothing: delete it from removers", name)
		}
	}
}

// removesTree reports whether a declaration refers to rmtree.Remove, or to anything called RemoveAll.
func removesTree(decl ast.Decl) bool {
	for n := range ast.Preorder(decl) {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if x, _ := s.X.(*ast.Ident); s.Sel.Name == "RemoveAll" || x != nil && x.Name == "rmtree" {
				return true
			}
		}
	}
	return false
}

func declName(decl ast.Decl) string {
	if f, ok := decl.(*ast.FuncDecl); ok {
		return f.Name.Name
	}
	return "(a variable)"
}
