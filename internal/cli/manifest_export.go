package cli

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"skiff/internal/files/atomicfile"
	"skiff/internal/printable"
	"skiff/internal/protocol/compose"
	"skiff/server/manifests"
	"skiff/server/manifests/application"
)

func exportManifests(c *cli.Context) error {
	dir := c.String("to")
	if dir == "" && c.Args().Len() != 1 {
		return usagef("skiff manifest export takes the name of one file, or --to DIR; `skiff manifest list` lists the files")
	}
	api, o, err := manifestAPI(c, "manifest export")
	if err != nil {
		return err
	}
	files := o.Files
	if c.Args().Present() {
		files = nil
	}
	for _, name := range c.Args().Slice() {
		f := findManifest(o, name)
		if f == nil {
			return fmt.Errorf("manifest export: the cluster has no file %s; `skiff manifest list` lists the files", manifests.FullName(name))
		}
		files = append(files, *f)
	}
	var errs []error
	for _, f := range files {
		download := func(w io.Writer) error {
			body, err := api.Post().AbsPath(manifests.Path).Param("name", f.Name).Stream(c.Context)
			if err != nil {
				return err
			}
			defer body.Close()
			sum, err := sumOf(io.TeeReader(body, w))
			if err == nil && sum != f.SHA256 {
				err = errors.New("it has changed in the meantime; try again")
			}
			return err
		}
		if f.Application != nil {
			err = exportApplication(c.App.Writer, dir, f, c.Bool("force"), download)
		} else if dir == "" {
			err = download(c.App.Writer)
		} else {
			err = exportFile(c.App.Writer, dir, f, c.Bool("force"), download)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("manifest export: %s: %w", f.Name, err))
		}
	}
	return errors.Join(errs...)
}

// exportApplication writes the files in its folder that an application was converted from or, without dir, prints its Compose file.
func exportApplication(out io.Writer, dir string, f manifests.StoredFile, force bool, download func(io.Writer) error) error {
	var content bytes.Buffer
	if err := download(&content); err != nil {
		return err
	}
	bundle, err := application.Decode(content.Bytes())
	if err != nil {
		return err
	}
	if dir == "" {
		names := append(compose.FileNames(), "")
		_, err := out.Write(bundle.Files[names[slices.IndexFunc(names, func(name string) bool { return name == "" || bundle.Files[name] != nil })]])
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(bundle.Files)) {
		if !filepath.IsLocal(name) {
			fmt.Fprintf(out, "Left out %s, which is outside of the application's folder\n", printable.Text(name))
			continue
		}
		text := bundle.Files[name]
		file := manifests.StoredFile{Name: filepath.Join(filepath.Dir(f.Name), name), SHA256: fmt.Sprintf("%x", sha256.Sum256(text))}
		if err := checkNoLinks(filepath.Join(dir, filepath.Dir(f.Name)), filepath.Dir(name)); err != nil {
			return err
		}
		if err := exportFile(out, dir, file, force, func(w io.Writer) error { _, err := w.Write(text); return err }); err != nil {
			return err
		}
	}
	return nil
}

// checkNoLinks returns an error if a directory in the folder of an application is behind a link, which a container may have made.
func checkNoLinks(folder, dir string) error {
	for ; dir != "."; dir = filepath.Dir(dir) {
		if _, err := os.Readlink(filepath.Join(folder, dir)); err == nil {
			return fmt.Errorf("%s is a symbolic link; remove it", filepath.Join(folder, dir))
		}
	}
	return nil
}

func sumOf(r io.Reader) (string, error) {
	hash := sha256.New()
	_, err := io.Copy(hash, r)
	return hex.EncodeToString(hash.Sum(nil)), err
}

// exportFile writes a file below dir. It never destroys one that is there, which may be newer than a restored store.
func exportFile(out io.Writer, dir string, f manifests.StoredFile, force bool, download func(io.Writer) error) error {
	if !filepath.IsLocal(f.Name) {
		return errors.New("the name points outside the directory")
	}
	path, note := filepath.Join(dir, f.Name), ""
	if old, err := os.Open(path); err == nil {
		sum, err := sumOf(old)
		old.Close()
		if err != nil || sum == f.SHA256 {
			return err
		}
		if info, err := os.Lstat(path); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return fmt.Errorf("%s is a symbolic link to another version; update its target, or remove the link", path)
		}
		if !force {
			return fmt.Errorf("%s exists with other content; --force replaces it", path)
		}
		kept := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+"."+sum[:8])
		if err := os.Link(path, kept); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		note = "; the previous file is now " + kept
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	} else if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s is a broken symbolic link; correct or remove it", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil { // manifests may contain secrets
		return err
	}
	if err := atomicfile.WriteStream(path, 0o600, download); err != nil {
		return err
	}
	fmt.Fprintf(out, "Wrote %s%s\n", path, note)
	return nil
}
