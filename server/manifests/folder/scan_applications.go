package folder

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/protocol/compose"
	"skiff/server/manifests/application"
	"skiff/server/manifests/fileset"
)

// A folder that has had a Compose file stays that of an application, because containers have written to it. The store
// and the memory know it by its name. Its extended attribute also outlasts both of them, and a new name.

// markAttributes are that attribute: one that containers cannot change, and one for a server that is not root.
func markAttributes() []string { return []string{"trusted.skiff.compose", "user.skiff.compose"} }

// guardedMark is its value if containers can write to the Compose files.
const guardedMark = "guarded"

// mark does nothing on file systems without extended attributes.
func mark(dir string, guarded bool) {
	value := map[bool]string{false: "application", true: guardedMark}[guarded]
	_ = slices.ContainsFunc(markAttributes(), func(name string) bool { return unix.Setxattr(dir, name, []byte(value), 0) == nil })
}

func markOf(dir string) string {
	for _, name := range markAttributes() {
		var value [16]byte
		if n, err := unix.Getxattr(dir, name, value[:]); err == nil {
			return string(value[:n])
		}
	}
	return ""
}

// appDir is the folder of an application.
type appDir struct {
	application.Dir
	// main is the name of its Compose file, "" if it has none. skipped means that there is a NAME.skip.
	main            string
	skipped, marked bool
	// occupied means that it is not empty. hasManifests is only known for one without a Compose file and a mark.
	occupied, hasManifests bool
}

// findApp reports whether a subfolder is that of an application. It does not list it, because its data may be of any size.
func findApp(dir string, known bool) (app appDir, is bool) {
	for _, name := range slices.Backward(compose.FileNames()) {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			app.main = name
		}
		if _, err := os.Lstat(filepath.Join(dir, name+".skip")); err == nil {
			app.skipped = true
		}
	}
	value := markOf(dir)
	app.marked, app.Guarded = value != "", value == guardedMark
	return app, known || app.marked || app.main != ""
}

// HasData reports whether a subfolder of the manifests, given by its path in a data directory, has the data of an application.
func HasData(dataDir, name string) bool {
	m, _ := loadMemory(dataDir, "") // whoever's it is
	_, is := findApp(filepath.Join(dataDir, name), m.Apps[name])
	base := path.Base(name)
	return is || strings.HasPrefix(base, ".new-") || base[0] == '.' && strings.Contains(base, ".replaced-") // by the restore of a volume
}

// addApp adds a directory if it is that of an application, and reports whether it is.
func (s *scan) addApp(dir string) (bool, error) {
	app, is := findApp(s.path(dir), s.memory.Apps[dir])
	if !is || !isManifest(dir) {
		return false, nil
	}
	var err error
	if app.Path, err = filepath.EvalSymlinks(s.path(dir)); err != nil {
		return true, err
	}
	f, err := os.OpenFile(app.Path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return true, err
	}
	defer f.Close()
	some, _ := f.Readdirnames(100) // without them, nothing is removed
	app.occupied, app.hasManifests = len(some) > 0, app.main == "" && !app.marked && slices.ContainsFunc(some, hasManifestExtension)
	name := fileset.ApplicationName(dir)
	if s.apps[dir] = app; app.main != "" {
		local, _ := stat(filepath.Join(app.Path, app.main)) // the converter says what is wrong with it
		s.files[name] = local.withInputs(app.Dir, splitInputs(s.memory.Files[name].Inputs))
	}
	s.links = true // inputs can be anywhere
	return true, nil
}

// withInputs returns the copy of an application with the sum of these inputs.
func (f localFile) withInputs(dir application.Dir, names []string) localFile {
	var err error
	if f.sum, err = dir.Sum(names); err != nil {
		f.problem = beingWritten
	}
	f.inputs = strings.Join(names, "\x00")
	return f
}

func splitInputs(inputs string) []string {
	return strings.FieldsFunc(inputs, func(r rune) bool { return r == 0 })
}

// appOf returns the folder of the application that a file is in, "" if it is in none.
func (s *scan) appOf(name string) string {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if _, is := s.apps[dir]; is {
			return dir
		}
	}
	return ""
}

// isData reports whether a name is in the folder of an application, and is not that of the application itself.
func (s *scan) isData(name string) bool {
	dir := s.appOf(name)
	return dir != "" && name != fileset.ApplicationName(dir) && name != dir+"/"
}

// others returns the directories that are read, apart from that of an application.
func (s *scan) others(own string) (dirs []string) {
	for dir := range s.dirs {
		if target, err := filepath.EvalSymlinks(s.path(dir)); err == nil && dir != own {
			dirs = append(dirs, target)
		}
	}
	return dirs
}

// arrival is a new subfolder with other files than manifests.
type arrival struct {
	entries, bytes int64
	since          time.Time
}

// isArriving reports whether a new file is in a new subfolder that is still being filled, with more than manifests. That
// may be the data of an application whose Compose file comes last.
func (p *pass) isArriving(name string) bool {
	top := ""
	for dir := path.Dir(name); isManifest(dir) && !p.remembersIn(dir); dir = path.Dir(dir) {
		top = dir
	}
	if top == "" || p.origin(name) != "" {
		return false
	}
	now, measured := p.arriving[top]
	if !measured {
		if now = measure(p.scan.path(top)); now.entries > 0 {
			if now.since = p.arrived[top].since; now != p.arrived[top] {
				now.since = time.Now()
			}
		}
		p.arriving[top] = now
	}
	left := goneAfter - time.Since(now.since)
	if left > 0 {
		p.retryAfter(left)
	}
	return left > 0
}

func (p *pass) remembersIn(dir string) bool {
	for name := range p.memory.Files {
		if strings.HasPrefix(name, dir+"/") {
			return true
		}
	}
	return false
}

// measure counts the files below a directory that are not manifests, without those of applications.
func measure(top string) (a arrival) {
	_ = filepath.WalkDir(top+"/", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil: // the scan reports it
		case a.entries > maxEntries:
			return filepath.SkipAll
		case e.IsDir():
			if _, is := findApp(name, false); is || e.Name() == ".git" {
				return filepath.SkipDir
			}
		case e.Type().IsRegular() && !hasManifestExtension(name) && path.Ext(name) != ".skip":
			if info, err := e.Info(); err == nil {
				a.entries, a.bytes = a.entries+1, a.bytes+info.Size()
			}
		}
		return nil
	})
	return a
}
