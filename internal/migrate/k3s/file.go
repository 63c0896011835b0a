package k3s

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/paths"
	"skiff/internal/printable"
)

// The kinds of files.
const (
	ManifestFile = "manifest"
	// SkippedFile is a file NAME.skip, or a manifest that is ignored because of one.
	SkippedFile   = "skipped manifest"
	ChartFile     = "chart"
	StaticPodFile = "static pod"
	ImageFile     = "image archive"
	SeccompFile   = "seccomp profile"
	RegistryFile  = "registry setting"
	ServiceFile   = "service setting"
	// NamedFile is one that a setting names, such as a certificate.
	NamedFile = "file of a setting"
)

// File is a file that comes along.
type File struct {
	Kind, From, To string
	Size           int64
	Mode           fs.FileMode
	// Content replaces that of From, unless it is nil. It may contain secrets.
	Content []byte
	// Link is set if To becomes a symbolic link to it.
	Link string
	// Present means that To has this content already. It is the user's, so an undo must leave it.
	Present bool

	// named and original are the new and the old value of the setting that names the file, or its folder.
	named, original string
}

// Copy creates To, so that it survives a power cut. It can be repeated. Image archives are hard links where possible.
func (f File) Copy() error {
	if f.Present {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(f.To), 0o755); err != nil {
		return err
	}
	if f.isPresent() || f.Kind == ImageFile && f.Link == "" && os.Link(paths.Resolve(f.From), f.To) == nil {
		return atomicfile.SyncDir(filepath.Dir(f.To))
	}
	if f.Link != "" {
		return errors.Join(os.Symlink(f.Link, f.To), atomicfile.SyncDir(filepath.Dir(f.To)))
	}
	if f.Content != nil {
		return atomicfile.WriteSync(f.To, f.Content, f.Mode)
	}
	from, err := os.Open(f.From)
	if err != nil {
		return err
	}
	defer from.Close()
	return atomicfile.WriteStream(f.To, f.Mode, func(w io.Writer) error {
		_, err := io.Copy(w, from)
		return err
	})
}

// isPresent reports whether To is what Copy would make it. Of image archives, it only compares the size.
func (f File) isPresent() bool {
	if f.Link != "" {
		target, err := os.Readlink(f.To)
		return err == nil && target == f.Link
	}
	info, err := os.Stat(f.To)
	if err != nil || info.Size() != f.Size || f.Kind == ImageFile {
		return err == nil && info.Size() == f.Size
	}
	want := f.Content
	if want == nil {
		want, _ = os.ReadFile(f.From) // then it differs
	}
	have, err := os.ReadFile(f.To)
	return err == nil && bytes.Equal(have, want)
}

func (p *Plan) add(f File) {
	if f.Content != nil {
		f.Size = int64(len(f.Content))
	}
	if f.Link == "" && (f.Content == nil || f.Mode == 0) {
		info, err := os.Stat(f.From)
		if err != nil {
			p.errs = append(p.errs, err)
			return
		}
		// k3s's folders are closed to other users, and Skiff's may not be.
		if f.Mode = info.Mode().Perm()&0o700 | 0o600; f.Content == nil {
			f.Size = info.Size()
		}
	}
	p.Files = append(p.Files, f)
}

func (p *Plan) skip(path string, o Outcome, why string) {
	p.Skipped = append(p.Skipped, Line{What: printable.Text(path), Source: filepath.Dir(path), Outcome: o, Text: why})
}

func (p *Plan) read(path string) []byte {
	text, err := os.ReadFile(path)
	if err != nil {
		p.errs = append(p.errs, err)
	}
	return text
}

// checkTargets keeps a move from overwriting the user's files.
func (p *Plan) checkTargets() {
	for i, f := range p.Files {
		if _, err := os.Lstat(f.To); err != nil {
			continue
		}
		if p.Files[i].Present = f.isPresent(); !p.Files[i].Present {
			p.skip(f.From, Blocks, fmt.Sprintf("%s exists with other content; move it away", f.To))
		}
	}
}

// takeNamed returns the path that Skiff uses for a file or folder in a setting. That is a copy if k3s-uninstall.sh
// would delete it, or a file that it names.
func (p *Plan) takeNamed(path string) string {
	if i := slices.IndexFunc(p.Files, func(f File) bool { return f.original == path }); i >= 0 {
		return p.Files[i].named
	}
	if !exists(path) || !p.node.Removes(path) && !slices.ContainsFunc(references(path), p.node.Removes) {
		return path
	}
	to := filepath.Join(p.to.ConfigDir, "k3s", filepath.Base(path))
	for n := 2; slices.ContainsFunc(p.Files, func(f File) bool { return f.named == to }); n++ {
		to = filepath.Join(p.to.ConfigDir, "k3s", fmt.Sprintf("%d-%s", n, filepath.Base(path)))
	}
	if !isDir(path) {
		p.add(File{Kind: NamedFile, From: path, To: to, named: to, original: path}) // first, in case it names itself
		p.rewriteReferences(len(p.Files) - 1)
		return to
	}
	entries, _ := os.ReadDir(path) // Skiff reports what is missing
	for _, e := range entries {
		if from := filepath.Join(path, e.Name()); exists(from) && !isDir(from) {
			p.add(File{Kind: NamedFile, From: from, To: filepath.Join(to, e.Name()), named: to, original: path})
		}
	}
	return to
}

func (p *Plan) takeWithReferences(kind, from, to string) {
	p.add(File{Kind: kind, From: from, To: to})
	p.rewriteReferences(len(p.Files) - 1)
}

// reference matches the fields that name files in kubeconfigs, the API server's configurations, registries.yaml and
// hosts.toml. A replacement in the text keeps the comments, and the order of rewrites.
func reference() *regexp.Regexp {
	return regexp.MustCompile(`(\b(?:path|kubeConfigFile|certificate-authority|client-certificate|client-key|tokenFile|ca_file|cert_file|key_file|ca)["']?\s*[:=]\s*["']?)([^\s"',}\]]+)`)
}

// referred returns the file that a value in another file names, "" if there is none.
func referred(in string, value []byte) string {
	path := string(value)
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(in), path)
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	return path
}

func references(path string) (paths []string) {
	text, _ := os.ReadFile(path) // a folder has none
	for _, m := range reference().FindAllSubmatch(text, -1) {
		if other := referred(path, m[2]); other != "" {
			paths = append(paths, other)
		}
	}
	return paths
}

// rewriteReferences takes along the files that one of Files names.
func (p *Plan) rewriteReferences(i int) {
	if len(p.errs) > 0 {
		return
	}
	from, pattern := p.Files[i].From, reference()
	text := p.read(from)
	rewritten := pattern.ReplaceAllFunc(text, func(match []byte) []byte {
		m := pattern.FindSubmatch(match)
		if other := referred(from, m[2]); other != "" {
			return slices.Concat(m[1], []byte(p.takeNamed(other)))
		}
		return match
	})
	if !bytes.Equal(text, rewritten) {
		p.Files[i].Content, p.Files[i].Size = rewritten, int64(len(rewritten))
	}
}
