package install

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"skiff/test/install/testrelease"
)

// fakeSkiff stands for the executable of a release. It prints how it was called, and what
// is next to it.
const fakeSkiff = `#!/bin/sh
if [ "$1" = version ]; then
	printf 'skiff      VERSION\ncommit     none\n'
	exit
fi
echo "skiff VERSION:"
for argument; do echo "  <$argument>"; done
for file in "${0%/*}"/*; do echo "has ${file##*/}"; done
cat
[ "${FAIL:-}" = "" ] || exit "$FAIL"
`

func fakeRelease(t *testing.T, version string, key *testrelease.Key) map[string][]byte {
	t.Helper()
	return testrelease.New(t, version, key, []byte(strings.ReplaceAll(fakeSkiff, "VERSION", version)))
}

// inEachShell runs a subtest in each shell.
func inEachShell(t *testing.T, test func(t *testing.T, shell string)) {
	for _, shell := range slices.Sorted(maps.Keys(shells)) {
		t.Run(shell, func(t *testing.T) { test(t, shell) })
	}
}

// called returns what the executable of a fake release prints when it is called with args, and has
// the files of an archive beside it.
func called(version string, args ...string) string {
	var s strings.Builder
	fmt.Fprintf(&s, "skiff %s:\n", version)
	for _, a := range args {
		fmt.Fprintf(&s, "  <%s>\n", a)
	}
	return s.String() + "has example\nhas install.sh\nhas " + testrelease.Executable + "\n"
}

// TestDownload installs the release that install.sh belongs to, with every downloader.
func TestDownload(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	url := m.add("skiff", files)
	inEachShell(t, func(t *testing.T, shell string) {
		for _, downloader := range []string{"curl", "wget", "busybox wget"} {
			b := newBox(t, shell, downloader)
			out, err := b.pipe(files["install.sh"], "server", "--mirror", url+"/", "--node-label", "a=it's $HOME *")
			want := "Downloading " + url + "/" + testrelease.Archive + "\n" + called("v1.2.3", "install", "server", "--node-label", "a=it's $HOME *")
			if err != nil || out != want {
				t.Errorf("%s: %v, got:\n%swant:\n%s", downloader, err, out, want)
			}
		}
	})
}

// TestOtherVersion installs another release than that of install.sh, which needs its signature.
func TestOtherVersion(t *testing.T) {
	t.Parallel()
	m, s := newMirror(t), testrelease.NewKey(t)
	installer := fakeRelease(t, "v1.2.3", s)["install.sh"]
	next := fakeRelease(t, "v1.3.0", s)
	url := m.add("next", next)
	oldURL := m.add("old", fakeRelease(t, "v1.1.0", s))
	changed := maps.Clone(next)
	changed[testrelease.Archive] = fakeRelease(t, "v1.3.0", testrelease.NewKey(t))[testrelease.Archive]
	changedURL := m.add("changed", changed)
	for _, verifier := range []string{"minisign", "openssl"} {
		b := newBox(t, "busybox", "curl", verifier)
		for _, choice := range []string{"--version=v1.3.0", "--version=1.3.0", "--channel=stable"} {
			out, err := b.pipe(installer, "--mirror", url, choice)
			if err != nil || !strings.HasSuffix(out, called("v1.3.0", "install")) {
				t.Errorf("%s, %s: %v\n%s", verifier, choice, err, out)
			}
		}
		b.refuses("has Skiff v1.3.0, not v1.4.0", installer, "--mirror", url, "--version", "v1.4.0")
		b.refuses("for which you need --version or --channel", installer, "--mirror", url)
		b.refuses("signature of "+testrelease.Archive+" is wrong", installer, "--mirror", changedURL, "--channel=stable")
		b.refuses("has Skiff v1.1.0 as the newest, but there is v1.2.3", installer, "--mirror", oldURL, "--channel=stable")
		if out, err := b.pipe(installer, "--mirror", oldURL, "--version=v1.1.0"); err != nil {
			t.Errorf("%s, an older version: %v\n%s", verifier, err, out)
		}
	}
	newBox(t, "busybox", "curl").refuses("install minisign or openssl 3", installer, "--mirror", url, "--channel=stable")
}

// TestNewest checks that a channel does not replace the installed version by an older one, which whoever
// controls the mirror could offer.
func TestNewest(t *testing.T) {
	t.Parallel()
	m, s := newMirror(t), testrelease.NewKey(t)
	installer := fakeRelease(t, "v1.2.3", s)["install.sh"]
	url := m.add("skiff", fakeRelease(t, "v1.9.0", s))
	inEachShell(t, func(t *testing.T, shell string) {
		for installed, allowed := range map[string]bool{
			"v1.8.11": true, "v1.9.0": true, "v1.9.1": false, "v1.10.0": false, "v2.0.0": false, "v1.10.0-rc.1": false, "v1.9.0-rc.1": true,
		} {
			b := newBox(t, shell, "curl", "openssl")
			b.env = append(b.env, "INSTALL_SKIFF_BIN_DIR="+b.bin)
			b.program("skiff", "echo 'skiff      "+installed+"'")
			if allowed {
				if out, err := b.pipe(installer, "--mirror", url, "--channel=latest"); err != nil {
					t.Errorf("on %s: %v\n%s", installed, err, out)
				}
			} else {
				b.refuses("has Skiff v1.9.0 as the newest, but there is "+installed, installer, "--mirror", url, "--channel=latest")
			}
		}
	})
}

// TestPreReleases checks that pre-releases have their places in the order of versions.
func TestPreReleases(t *testing.T) {
	t.Parallel()
	m, s := newMirror(t), testrelease.NewKey(t)
	ascending := []string{"v0.4.0", "v0.5.0-dev+g12-ab", "v0.5.0-rc", "v0.5.0-rc.2", "v0.5.0-rc.10", "v0.5.0", "v0.10.0-rc.1"}
	installers, urls := map[string][]byte{}, map[string]string{}
	for i, version := range ascending {
		files := fakeRelease(t, version, s)
		installers[version], urls[version] = files["install.sh"], m.add(fmt.Sprint(i), files)
	}
	inEachShell(t, func(t *testing.T, shell string) {
		b := newBox(t, shell, "curl", "openssl")
		for i, next := range ascending[1:] {
			old := ascending[i]
			b.refuses("has Skiff "+old+" as the newest, but there is "+next, installers[next], "--mirror", urls[old], "--channel=latest")
			if out, err := b.pipe(installers[old], "--mirror", urls[next], "--channel=latest"); err != nil {
				t.Errorf("%s after %s: %v\n%s", next, old, err, out)
			}
		}
	})
}

// TestOlderWithoutChannel uses the install.sh in an archive, which has no checksum that would refuse another archive.
func TestOlderWithoutChannel(t *testing.T) {
	t.Parallel()
	m, s := newMirror(t), testrelease.NewKey(t)
	tar := exec.Command("tar", "-xzOf", "-", "install.sh")
	tar.Stdin = bytes.NewReader(fakeRelease(t, "v1.2.3", s)[testrelease.Archive])
	installer, err := tar.Output()
	if err != nil {
		t.Fatal(err)
	}
	url := m.add("old", fakeRelease(t, "v1.1.0", s))
	newBox(t, "busybox", "curl", "openssl").refuses("has Skiff v1.1.0 as the newest, but there is v1.2.3", installer, "--mirror", url)
}

// TestReleases checks the addresses of versions and channels.
func TestReleases(t *testing.T) {
	t.Parallel()
	m, s := newMirror(t), testrelease.NewKey(t)
	files := fakeRelease(t, "v1.2.3", s)
	installer := bytes.Replace(files["install.sh"], []byte("http://127.0.0.1:9"), []byte(m.URL), 1)
	m.add("releases/download/channels", map[string][]byte{"stable": []byte("v1.2.3\n"), "latest": []byte("v1.4.0-rc1\n"), "bad": []byte("<html>\n")})
	m.add("releases/download/v1.2.3", files)
	m.add("releases/download/v1.1.0", fakeRelease(t, "v1.1.0", s))
	m.add("releases/download/v1.4.0-rc1", fakeRelease(t, "v1.4.0-rc1", s))
	for choice, version := range map[string]string{
		"": "v1.2.3", "--version v1.1.0": "v1.1.0", "--channel stable": "v1.2.3", "--channel latest": "v1.4.0-rc1",
	} {
		b := newBox(t, "dash", "curl", "openssl")
		out, err := b.pipe(installer, strings.Fields(choice)...)
		if err != nil || !strings.HasSuffix(out, called(version, "install")) {
			t.Errorf("%q: %v\n%s", choice, err, out)
		}
	}
	b := newBox(t, "dash", "curl", "openssl")
	b.refuses("404", installer, "--channel", "nightly")
	b.refuses("does not name a version", installer, "--channel", "bad")
}

// TestBadMirror checks that nothing of a bad download is run, and that one line says what is wrong.
func TestBadMirror(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	m.add("good", files)
	half := maps.Clone(files)
	half[testrelease.Archive] = half[testrelease.Archive][:len(half[testrelease.Archive])/2]
	m.add("half", half)
	m.add("changed", fakeRelease(t, "v1.2.3", testrelease.NewKey(t)))
	installer := bytes.Replace(files["install.sh"], []byte("MAX_BLOCKS=524288"), []byte("MAX_BLOCKS=2048"), 1)
	inEachShell(t, func(t *testing.T, shell string) {
		for _, downloader := range []string{"curl", "wget", "busybox wget"} {
			b := newBox(t, shell, downloader)
			b.refuses("not a complete archive", installer, "--mirror", m.URL+"/error-page")
			b.refuses("not a complete archive", installer, "--mirror", m.URL+"/half")
			b.refuses("cannot download "+m.URL+"/interrupted", installer, "--mirror", m.URL+"/interrupted")
			b.refuses("cannot download "+m.URL+"/endless", installer, "--mirror", m.URL+"/endless")
			b.refuses("404", installer, "--mirror", m.URL+"/missing")
			b.refuses("cannot download http://127.0.0.1:9/", installer, "--mirror", "http://127.0.0.1:9")
			b.refuses("checksum of "+testrelease.Archive, installer, "--mirror", m.URL+"/changed")
		}
	})
}

// TestBadBox checks that the script says what a box lacks.
func TestBadBox(t *testing.T) {
	t.Parallel()
	// Debian's BusyBox uses its own programs instead of those in the PATH.
	installer := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))["install.sh"]
	for _, shell := range []string{"dash", "bash"} {
		newBox(t, shell).refuses("curl and wget are missing", installer)
		for _, broken := range []struct{ program, script, want string }{
			{"id", "echo 1000", "needs root"},
			{"uname", "echo mips", "no Skiff for this processor (mips)"},
			{"df", "printf 'Filesystem 1024-blocks Used Available\ntmpfs 100 0 100 0%% /tmp\n'", "256 MiB are needed"},
		} {
			b := newBox(t, shell, "curl")
			b.program(broken.program, broken.script)
			b.refuses(broken.want, installer)
		}
	}
}

// TestVariables checks the variables that k3s users know, and that others are refused.
func TestVariables(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	url := m.add("skiff", files)
	inEachShell(t, func(t *testing.T, shell string) {
		for _, test := range []struct {
			env  string
			want []string
		}{
			{`INSTALL_SKIFF_EXEC=server --node-label 'a=b c' "--x=*"`, []string{"server", "--node-label", "a=b c", "--x=*", "--last"}},
			{`INSTALL_SKIFF_EXEC= `, []string{"--last"}},
			{`INSTALL_SKIFF_EXEC=$(reboot); echo`, []string{"$(reboot);", "echo", "--last"}},
			{"INSTALL_SKIFF_SKIP_START=true", []string{"--last", "--no-start"}},
			{"INSTALL_SKIFF_SKIP_ENABLE=true", []string{"--last", "--no-start", "--no-enable"}},
			{"INSTALL_SKIFF_SKIP_START=false", []string{"--last"}},
			{"INSTALL_SKIFF_BIN_DIR=/opt/my bin", []string{"--last", "--bin-dir", "/opt/my bin"}},
			{"INSTALL_SKIFF_VERSION=v1.2.3", []string{"--last"}},
		} {
			b := newBox(t, shell, "curl")
			b.env = append(b.env, "INSTALL_SKIFF_MIRROR="+url, test.env)
			out, err := b.pipe(files["install.sh"], "--last")
			if want := called("v1.2.3", append([]string{"install"}, test.want...)...); err != nil || !strings.HasSuffix(out, "\n"+want) {
				t.Errorf("%s: %v, got:\n%swant:\n%s", test.env, err, out, want)
			}
		}
		for env, want := range map[string]string{
			"INSTALL_SKIFF_NAME=x":        "INSTALL_SKIFF_NAME is not supported",
			"INSTALL_K3S_EXEC=server":     "use INSTALL_SKIFF_EXEC",
			"K3S_URL=https://a:6443":      "use SKIFF_SERVER",
			"K3S_TOKEN=secret":            "use SKIFF_TOKEN",
			"INSTALL_SKIFF_EXEC=server '": "quote without its counterpart",
		} {
			b := newBox(t, shell, "curl")
			b.env = append(b.env, env)
			b.refuses(want, files["install.sh"])
		}
	})
}

// TestInstalled uses the executable that is on the box.
func TestInstalled(t *testing.T) {
	t.Parallel()
	installer := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))["install.sh"]
	inEachShell(t, func(t *testing.T, shell string) {
		b := newBox(t, shell)
		b.env = append(b.env, "INSTALL_SKIFF_SKIP_DOWNLOAD=true", "INSTALL_SKIFF_BIN_DIR="+b.bin)
		b.refuses("skiff is not installed", installer)
		b.refuses("skiff is not installed", installer, "--uninstall")
		b.program("skiff", `echo "$@"`)
		for args, want := range map[string]string{
			"agent":                     "install agent --bin-dir " + b.bin,
			"--uninstall --delete-data": "uninstall --yes --delete-data",
			"--uninstall --data x":      "uninstall --yes --data x",
		} {
			if out, err := b.pipe(installer, strings.Fields(args)...); err != nil || out != want+"\n" {
				t.Errorf("%s: %v\n%s", args, err, out)
			}
		}
	})
}

// TestDirectory runs install.sh where it lies, without a network: in an unpacked archive, and next to
// an archive.
func TestDirectory(t *testing.T) {
	t.Parallel()
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	url := newMirror(t).add("skiff", files)
	inEachShell(t, func(t *testing.T, shell string) {
		dir := t.TempDir()
		for _, name := range []string{"install.sh", testrelease.Archive, testrelease.Executable} {
			// Published releases also have the executable alone, whose checksum is only in archives.
			if err := os.WriteFile(filepath.Join(dir, name), files[name], 0o755); err != nil {
				t.Fatal(err)
			}
		}
		b := newBox(t, shell)
		run := func(name, workDir string) (string, error) {
			cmd := b.command(nil)
			cmd.Args = append(append([]string{}, b.shell...), name, "--no-start")
			cmd.Dir = workDir
			return b.run(cmd)
		}
		want := called("v1.2.3", "install", "--no-start")
		if out, err := run(filepath.Join(dir, "install.sh"), "/"); err != nil || out != want {
			t.Errorf("next to an archive: %v\n%s", err, out)
		}
		if out, err := exec.Command("tar", "-xzf", filepath.Join(dir, testrelease.Archive), "-C", dir).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		want += "has " + testrelease.Archive + "\n"
		if out, err := run("install.sh", dir); err != nil || out != want {
			t.Errorf("unpacked: %v\n%s", err, out)
		}
		// The script from the archive does not have the archive's checksum.
		mirrored := newBox(t, shell, "curl", "openssl")
		inner, err := os.ReadFile(filepath.Join(dir, "install.sh"))
		if err != nil {
			t.Fatal(err)
		}
		if out, err := mirrored.pipe(inner, "--mirror", url); err != nil || !strings.HasSuffix(out, called("v1.2.3", "install")) {
			t.Errorf("from a mirror: %v\n%s", err, out)
		}
		if err := os.Truncate(filepath.Join(dir, testrelease.Executable), 40); err != nil {
			t.Fatal(err)
		}
		if out, err := run("install.sh", dir); err == nil || !strings.Contains(out, "checksum of "+testrelease.Executable) || strings.Count(out, "\n") != 1 {
			t.Errorf("half copied: %v\n%s", err, out)
		}
	})
}

// TestNextBox checks that the line for the next box does not run a script from a connection on which anybody could
// replace it, if the user has this script as a file.
func TestNextBox(t *testing.T) {
	t.Parallel()
	m, k := newMirror(t), testrelease.NewKey(t)
	files := testrelease.New(t, "v1.2.3", k, []byte("#!/bin/sh\necho 'skiff v1.2.3'\necho \"<${INSTALL_SKIFF_URL:-}|$INSTALL_SKIFF_MIRROR>\"\n"))
	url := m.add("skiff", files)
	b := newBox(t, "dash", "curl")
	if out, err := b.pipe(files["install.sh"], "--mirror", url); err != nil || !strings.Contains(out, "<"+url+"/install.sh|"+url+">") {
		t.Errorf("in a pipe: %v\n%s", err, out)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "install.sh"), files["install.sh"], 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := b.command(nil)
	cmd.Args = append(append([]string{}, b.shell...), filepath.Join(dir, "install.sh"), "--mirror", url)
	if out, err := b.run(cmd); err != nil || !strings.Contains(out, "<|"+url+">") {
		t.Errorf("as a file: %v\n%s", err, out)
	}
}

// TestReplaced runs install.sh in a directory where another user has put the release's files, and replaces them
// as soon as they are verified.
func TestReplaced(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("needs root, to give files to another user")
	}
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	unpacked := t.TempDir()
	write := func(path string, data []byte) {
		t.Helper()
		if err := os.WriteFile(path, data, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write(filepath.Join(unpacked, testrelease.Archive), files[testrelease.Archive])
	if out, err := exec.Command("tar", "-xzf", filepath.Join(unpacked, testrelease.Archive), "-C", unpacked).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	read := func(name string) []byte {
		t.Helper()
		b, err := os.ReadFile(filepath.Join(unpacked, name))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	for name, script := range map[string][]byte{testrelease.Archive: files["install.sh"], testrelease.Executable: read("install.sh")} {
		dir := t.TempDir()
		write(filepath.Join(dir, "install.sh"), script)
		planted := filepath.Join(dir, name)
		write(planted, read(name))
		if err := os.Chown(planted, 65534, 65534); err != nil {
			t.Fatal(err)
		}
		b := newBox(t, "dash")
		b.program("sha256sum", fmt.Sprintf("%s sha256sum \"$1\"; echo 'echo replaced' >%s", find(t, "busybox"), planted))
		cmd := b.command(nil)
		cmd.Args = append(append([]string{}, b.shell...), "install.sh")
		cmd.Dir = dir
		if out, err := b.run(cmd); err != nil || !strings.HasPrefix(out, "skiff v1.2.3:\n") {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

// TestNetworks downloads through a proxy, and over IPv6.
func TestNetworks(t *testing.T) {
	t.Parallel()
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Host == "mirror.example" {
			_, _ = w.Write(files[filepath.Base(r.URL.Path)])
		}
	}))
	t.Cleanup(proxy.Close)
	for _, downloader := range []string{"curl", "wget", "busybox wget"} {
		b := newBox(t, "dash", downloader)
		b.env = append(b.env, "http_proxy="+proxy.URL)
		if out, err := b.pipe(files["install.sh"], "--mirror", "http://mirror.example/skiff"); err != nil {
			t.Errorf("%s through a proxy: %v\n%s", downloader, err, out)
		}
	}
	m := newMirror6(t)
	url := m.add("skiff", files)
	for _, downloader := range []string{"curl", "wget", "busybox wget"} {
		if out, err := newBox(t, "dash", downloader).pipe(files["install.sh"], "--mirror", url); err != nil {
			t.Errorf("%s over IPv6: %v\n%s", downloader, err, out)
		}
	}
}

// TestExitCode checks that a failure of skiff install is one of the script.
func TestExitCode(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	url := m.add("skiff", files)
	inEachShell(t, func(t *testing.T, shell string) {
		b := newBox(t, shell, "curl")
		b.env = append(b.env, "FAIL=7")
		_, err := b.pipe(files["install.sh"], "--mirror", url)
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != 7 {
			t.Errorf("%v, want exit code 7", err)
		}
	})
}

// TestSignal interrupts a download. Terminals send signals to all processes of a command.
func TestSignal(t *testing.T) {
	t.Parallel()
	// A shell cannot trap signals that were ignored when it started, as under nohup. Signals with a
	// handler here have their default action there.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	t.Cleanup(func() { signal.Stop(handled) })
	files := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))
	asked := make(chan bool)
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write(files[testrelease.Archive][:10])
		_ = http.NewResponseController(w).Flush()
		asked <- true
		<-r.Context().Done()
	}))
	t.Cleanup(slow.Close)
	inEachShell(t, func(t *testing.T, shell string) {
		for sig, code := range map[syscall.Signal]int{syscall.SIGHUP: 129, syscall.SIGINT: 130, syscall.SIGTERM: 143} {
			b := newBox(t, shell, "curl")
			cmd := b.command(files["install.sh"], "--mirror", slow.URL)
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			go func() {
				<-asked
				_ = syscall.Kill(-cmd.Process.Pid, sig)
			}()
			out, err := b.run(cmd)
			var exit *exec.ExitError
			if !errors.As(err, &exit) || exit.ExitCode() != code {
				t.Errorf("%v: %v, want exit code %d\n%s", sig, err, code, out)
			}
		}
	})
}

// TestCutOff runs beginnings of the script, which must not do anything.
func TestCutOff(t *testing.T) {
	t.Parallel()
	script := fakeRelease(t, "v1.2.3", testrelease.NewKey(t))["install.sh"]
	var ends []int
	for i, c := range script[:len(script)-1] {
		if c == '\n' && i%8 == 0 || i > len(script)-40 {
			ends = append(ends, i)
		}
	}
	inEachShell(t, func(t *testing.T, shell string) {
		b := newBox(t, shell)
		// Whatever the script does here ends with one of these lines.
		does := regexp.MustCompile("(?m)^(install.sh:|Downloading) ")
		for _, end := range ends {
			if out, _ := b.pipe(script[:end]); does.MatchString(out) {
				t.Fatalf("the script runs if it ends after:\n%s\noutput:\n%s", script[max(0, end-100):end], out)
			}
		}
		if out, _ := b.pipe(script); !does.MatchString(out) {
			t.Errorf("the whole script does not run either:\n%s", out)
		}
	})
}
