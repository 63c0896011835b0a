package ecosystem

import (
	"cmp"
	"debug/elf"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"skiff/test/e2e/host"
	"skiff/test/image"
)

// image imports an image that is like a public one:
//
//	image [OPTION...] PROGRAM[=PATH][,PROGRAM[=PATH]...] TAG ARGS...
//
// The programs are in /bin or at their paths, with their libraries. The first one is the entry point,
// with ARGS as its first arguments. With "-" in place of programs, ARGS are the entry point.
//
//	-user UID:GID         by default one without privileges
//	-shell                add the files of host.BoxImage, with BusyBox
//	-debian PACKAGE,...   add packages of Debian 12 and their dependencies
//	-copy FILE=PATH       add a file or directory of the script; can be repeated
//	-env NAME=VALUE       can be repeated
//	-entrypoint PATH      run this instead of the first program
//	-serve                serve the image from a registry instead of importing it; see box.serveImage
func (b *box) image(ts *testscript.TestScript, args []string) {
	img, serve := describedImage(ts, args)
	if serve {
		b.serveImage(ts, img)
		return
	}
	archive, err := img.Archive()
	ts.Check(err)
	path := ts.MkAbs("image.tar")
	ts.Check(os.WriteFile(path, archive, 0o600))
	b.Import(path)
}

func describedImage(ts *testscript.TestScript, args []string) (_ image.Image, serve bool) {
	img := &layer{image.Image{Arch: runtime.GOARCH, Files: []image.File{{Name: "tmp/", Mode: 0o1777}}}}
	flags := flag.NewFlagSet("image", flag.ContinueOnError)
	flags.StringVar(&img.User, "user", "65534:65534", "")
	shell := flags.Bool("shell", false, "")
	flags.BoolVar(&serve, "serve", false, "")
	flags.Func("debian", "", img.addPackages)
	flags.Func("copy", "", func(value string) error {
		from, to, _ := strings.Cut(value, "=")
		return img.add(ts.MkAbs(from), to)
	})
	flags.Func("env", "", func(value string) error {
		img.Env = append(img.Env, value)
		return nil
	})
	flags.Func("entrypoint", "", func(path string) error {
		img.Entrypoint = []string{path}
		return nil
	})
	ts.Check(flags.Parse(args))
	if flags.NArg() < 2 {
		ts.Fatalf("usage: image [OPTION...] PROGRAM[=PATH],... TAG ARGS...")
	}
	if flags.Arg(0) != "-" {
		for entry := range strings.SplitSeq(flags.Arg(0), ",") {
			name, path, _ := strings.Cut(entry, "=")
			ts.Check(img.addProgram(name, cmp.Or(path, "/bin/"+name)))
		}
	}
	img.Name, img.Entrypoint = flags.Arg(1), append(img.Entrypoint, flags.Args()[2:]...)
	if *shell {
		files, err := host.BoxFiles()
		ts.Check(err)
		img.Files = append(files[:len(files):len(files)], img.Files...)
	}
	return img.Image, serve
}

// layer is an image whose files are being collected. A later file replaces an earlier one.
type layer struct{ image.Image }

// library matches the name and the path of a library in the output of ldd.
var library = regexp.MustCompile(`(\S+) => (/\S+)`)

func (l *layer) addProgram(name, path string) error {
	executable, err := build(name)
	if err != nil {
		return err
	}
	if l.Entrypoint == nil {
		l.Entrypoint = []string{path}
	}
	needed, _ := output("ldd", executable) // fails for a static program
	for _, m := range library.FindAllStringSubmatch(needed, -1) {
		if err := l.add(m[2], "/lib/"+filepath.Base(m[1])); err != nil {
			return err
		}
	}
	return errors.Join(l.addLoader(executable), l.add(executable, path))
}

// addLoader adds the dynamic loader, which some programs ask for although they have no libraries.
func (l *layer) addLoader(executable string) error {
	file, err := elf.Open(executable)
	if err != nil {
		return err
	}
	defer file.Close()
	section := file.Section(".interp")
	if section == nil {
		return nil
	}
	name, err := section.Data()
	if err != nil {
		return err
	}
	path := strings.TrimRight(string(name), "\x00")
	return l.add(path, path)
}

func (l *layer) addPackages(list string) error {
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	building.Lock()
	defer building.Unlock()
	dir := filepath.Join(cache, "skiff", "bookworm-"+list)
	if _, err := os.Stat(dir); err != nil {
		args := append([]string{"bookworm", runtime.GOARCH, dir + ".part"}, strings.Split(list, ",")...)
		if _, err := output("../../scripts/debian-unpack", args...); err != nil {
			return err
		}
		if err := os.Rename(dir+".part", dir); err != nil {
			return err
		}
	}
	return l.add(dir, "/")
}

// add adds a file or a directory tree, which everybody can read. Links within the tree remain links.
func (l *layer) add(from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err != nil {
		return err
	}
	return filepath.Walk(from, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		file := image.File{Name: filepath.Join(".", to, strings.TrimPrefix(path, from)), Mode: int64(info.Mode().Perm() | 0o444)}
		switch {
		case file.Name == "." || file.Name == "tmp":
			return nil
		case info.IsDir():
			file.Name, file.Mode = file.Name+"/", file.Mode|0o755
		case info.Mode()&fs.ModeSymlink != 0:
			file.Link, err = os.Readlink(path)
		default:
			file.Data, err = os.ReadFile(path)
		}
		l.Files = append(l.Files, file)
		return err
	})
}
