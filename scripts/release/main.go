// Command release makes the files of a release in dist/, from the executables that a command builds:
//
//	release [FLAG...] COMMAND...
//
// `make release` runs it, and docs/internals/releasing.md describes the files. The same sources, key and
// toolchain always result in the same bytes: times are those of the commit, and owners are root.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"aead.dev/minisign"
	"golang.org/x/sync/errgroup"
)

// release is what all files are made from. Paths are relative to the repository.
type release struct {
	// version is the git tag, v0.3.0.
	version string
	// date is the time of the commit, and of all files.
	date time.Time
	// archs has the architectures, as Go names them.
	archs []string
	// url has the published releases: URL/download/v0.3.0/install.sh.
	url string
	key minisign.PrivateKey
	// trial means that the key is a throw-away one, so that the release is not published.
	trial bool

	// scripts has install.sh and the definitions of services.
	scripts string
	// dist is the directory for the results.
	dist string
	// payload has a directory for each architecture with the executables inside of skiff.
	payload string
	// dashboard has the built dashboard.
	dashboard string
	// example has a directory for each architecture with the images of the example application.
	example string
	// licenses is the file with the licenses of all components.
	licenses string
	// cSources is the directory with the source packages of the C libraries.
	cSources string
}

// published matches the versions of releases and pre-releases, but not those of other commits:
// v0.3.0-5-g1234567, v0.3.0-dirty.
var published = regexp.MustCompile(`^v\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?$`)

func main() {
	r := release{
		scripts: "scripts", dist: "dist", payload: "internal/programs/files", dashboard: "server/dashboard/files", example: "bin/example",
		licenses: "internal/licenses/licenses.txt", cSources: "bin/c-sources",
	}
	date := flag.String("date", "", "time of the commit, RFC 3339")
	archs := flag.String("archs", runtime.GOARCH, "architectures, separated by spaces")
	key := flag.String("key", "", "minisign's private key; without one, a throw-away key is made")
	flag.StringVar(&r.version, "version", "", "the release's version, v0.3.0")
	flag.StringVar(&r.url, "url", "", "where releases are published: https://github.com/OWNER/REPOSITORY/releases")
	flag.Parse()
	r.archs = strings.Fields(*archs)
	err := r.parse(*date, *key)
	if err == nil {
		err = r.make(flag.Args())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func (r *release) parse(date, key string) (err error) {
	if r.version == "" || len(r.archs) == 0 {
		return errors.New("the version and the architectures are missing; run make release")
	}
	if r.date, err = time.Parse(time.RFC3339, date); err != nil {
		return fmt.Errorf("the time of the commit: %w", err)
	}
	if key != "" && !published.MatchString(r.version) {
		return fmt.Errorf("%s is not a version that can be published; commit all changes, and tag the commit: git tag v0.3.0", r.version)
	}
	if key != "" && r.url == "" {
		return errors.New("install.sh has to know where releases are published; set RELEASES_URL=https://github.com/OWNER/REPOSITORY/releases")
	}
	r.trial = key == ""
	r.key, err = loadKey(key)
	return err
}

// make builds the executables, and everything else from them.
func (r *release) make(build []string) error {
	if len(build) == 0 {
		return errors.New("the command that builds the executables is missing; run make release")
	}
	if err := os.RemoveAll(r.dist); err != nil { // files of another version must not be published
		return err
	}
	if err := r.run(build); err != nil {
		return err
	}
	if err := r.run(append([]string{"scripts/example"}, r.archs...)); err != nil {
		return err
	}
	if err := r.downloadCSources(); err != nil && r.trial {
		fmt.Fprintf(os.Stderr, "release: warning: %s is incomplete, which stops a release with a real key: %v\n", cSourcesName, err)
	} else if err != nil {
		return err
	}
	return r.pack()
}

// run runs a command that builds something. The executables contain the public key.
func (r *release) run(command []string) error {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.Env = append(os.Environ(), "RELEASE_PUBLIC_KEY="+publicKey(r.key))
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(command, " "), err)
	}
	return nil
}

// pack makes all files from the executables, and prints how long each step took.
func (r *release) pack() error {
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"archives", r.eachArch(r.writeArchive)},
		{"packages", r.eachArch(r.writePackages)},
		{"container image", r.writeImage},
		{"list of components", r.writeSBOM},
		{"sources of the C libraries", r.writeCSources},
		{"install.sh", r.writeInstaller},
		{"checksums and signatures", r.writeSums},
	} {
		begin := time.Now()
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		fmt.Fprintf(os.Stderr, "release: %s: %.1f s\n", step.name, time.Since(begin).Seconds())
	}
	return nil
}

// eachArch returns a function that calls do for all architectures concurrently.
func (r *release) eachArch(do func(arch string) error) func() error {
	return func() error {
		var group errgroup.Group
		group.SetLimit(runtime.NumCPU())
		for _, arch := range r.archs {
			group.Go(func() error { return do(arch) })
		}
		return group.Wait()
	}
}
