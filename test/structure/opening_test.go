package structure_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// nodeCode are the directories whose code works as root among the files of images and pods.
var nodeCode = []string{"agent/kubelet", "runtime/containerd", "internal/files/copytree", "internal/files/dirwalk", "internal/files/diskusage", "internal/files/rmtree"}

// openers are the functions in nodeCode that open a file of any type, by the reason why no image or pod decides that type.
// All others use package podfile, or flags with which only a directory or a new file is opened, or none at all (O_PATH).
var openers = map[string]string{
	"the kernel makes the file": `
		cgroup.New cgroup.inheritCpuset cgroup.enableControllers cgroup.killAll cgroup.leaveRoot cgroup.Cpuset cgroup.write cgroup.read cgroup.ReadFile cgroup.OOMKills cgroup.WatchStalls
		containerd.processesIn containerd.findProcesses containerd.hasVariable containerd.statFields containerd.highestLimit
		initiator.openKernel initiator.attribute initiator.addDisk initiator.removeDisk kubelet.readMeminfo
		pod.checkAppArmor pod.addProcess pod.mountsOf stats.diskCounters stats.processorTime topology.read volume.MountsID
		tasks.hasProcess tasks.enterNetwork tasks.writeSysctl`,
	"the node's administrator provides the file": `
		container.readResolvConf container.hostsFile containerd.ImportPinned iscsi.InitiatorName
		kubelet.readFirst kubelet.osName kubelet.readComplete pluginwatcher.listSockets registry.load registry.checkHostsFile registry.apply`,
	"it is the device of a persistent volume": `initiator.canOpen volume.fileSystem volume.deviceUsage`,
	"Skiff or containerd makes the file, in a directory that pods do not get": `
		containerd.reserve containerd.savedStatus containerd.record containerd.isFullForRoot containerd.startedFrom containerd.taskState containerd.readCheckpoint containerd.lockDir containerd.DataDirOf
		containerd.fillSalvage containerd.restoreBlob containerd.removeDamagedID containerd.discard containerd.findDamagedBlob containerd.prepareDirectories
		containerd.removeCNICache containerd.syncNetwork containerd.chooseSnapshotter csi.eachStaged image.openPullRecords images.loadRecord iscsi.others
		localvolume.readDisks localvolume.remember logs.compress pod.restoreResize userns.New userns.write volume.keep
		workingcopy.isCurrent workingcopy.noteBase tasks.writeJSON tasks.readJSON tasks.enterNew tasks.newInput tasks.hasWriters tasks.log tasks.reopen tasks.holdOutput tasks.open tasks.newTerminal`,
	"pods only get a mount of the file or directory itself, which they cannot replace": `container.hostsMount projectquota.open`,
	"only the node writes to the directory of permits":                                 `fence.startProgram`,
	"the directory is new, and pods get it read-only":                                  `volume.writeContent`,
	"the type was checked, and no container has the layer yet":                         `containerd.readDir containerd.syncPath`,
	"its flags, which are in a variable, include O_DIRECTORY, O_EXCL or O_PATH":        `copytree.openAt diskusage.openDir`,
}

// TestOpeners checks that root never opens what an image or a pod controls before it knows the file's type.
func TestOpeners(t *testing.T) {
	found := map[string]bool{}
	for _, p := range packages(t) {
		if isHelper(p.ImportPath) || !slices.ContainsFunc(nodeCode, func(dir string) bool { return in(p.name(), dir) }) {
			continue
		}
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.name(), name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, decl := range file.Decls {
				if opensAnyType(decl) {
					found[file.Name.Name+"."+opener(decl)] = true
				}
			}
		}
	}
	for _, names := range openers {
		for name := range strings.FieldsSeq(names) {
			if !found[name] {
				t.Errorf("%s opens nothing: delete it from openers", name)
			}
			delete(found, name)
		}
	}
	for name := range found {
		t.Errorf("%s opens a file of any type: use package podfile or, if no image or pod controls the file, add it to openers", name)
	}
}

// opener returns the name of a function, or that of a variable with one.
func opener(decl ast.Decl) string {
	if d, ok := decl.(*ast.GenDecl); ok && d.Tok == token.VAR {
		return d.Specs[0].(*ast.ValueSpec).Names[0].Name
	}
	return declName(decl)
}

// opensAnyType reports whether a declaration calls a function that opens a path, without a flag that makes this safe.
func opensAnyType(decl ast.Decl) bool {
	for n := range ast.Preorder(decl) {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			continue
		}
		f, ok := call.Fun.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		x, _ := f.X.(*ast.Ident)
		system := x != nil && slices.Contains([]string{"os", "unix", "syscall", "root"}, x.Name)
		opens := slices.Contains(strings.Fields("Open Openat Openat2 OpenFile OpenInRoot ReadFile WriteFile Create CopyFS DirFS"), f.Sel.Name)
		if (system && opens || f.Sel.Name == "OpenFile") && !mentions(call, "O_PATH", "O_DIRECTORY", "O_EXCL") {
			return true
		}
	}
	return false
}

func mentions(node ast.Node, names ...string) bool {
	for n := range ast.Preorder(node) {
		if id, ok := n.(*ast.Ident); ok && slices.Contains(names, id.Name) {
			return true
		}
	}
	return false
}
