package security

import (
	"bytes"
	"context"
	"encoding/base64"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/encryption/kek/kmstest"
	"skiff/store"
	"skiff/store/cluster"
	"skiff/test/e2e/host"
	"skiff/test/script"
)

// treasure is the content of the Secrets in this test. It is long enough to be found in any file.
const treasure = "the-treasure-is-buried-below-the-old-oak"

// TestStolenDisk searches all files of a server whose Secrets were created, changed and deleted,
// also after a crash and after a rotation of the keys. Without the key, or the passphrase, the
// state cannot be decrypted.
func TestStolenDisk(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start("--disable-agent")
	for _, name := range []string{"kept", "changed", "deleted"} {
		h.Kubectl("create", "secret", "generic", name, "--from-literal=a="+treasure)
	}
	h.Kubectl("patch", "secret", "changed", "-p", `{"stringData":{"b":"x`+treasure+`"}}`)
	h.Kubectl("delete", "secret", "deleted")
	wantNoTreasure(t, h, "of a running server")
	h.Kill()
	wantNoTreasure(t, h, "after a crash")
	h.Start("--disable-agent")
	if out := h.Skiff("secrets", "rotate"); !strings.Contains(out, "All objects use the current key") {
		t.Errorf("output of rotate: %s", out)
	}
	recovery := h.Skiff("secrets", "key")
	h.Skiff("secrets", "rotate", "--kek")
	if h.Skiff("secrets", "key") == recovery {
		t.Error("the key-encryption key has not changed")
	}
	recovery = h.Skiff("secrets", "key")
	h.Skiff("backup", "save", filepath.Join(h.DataDir, "saved"))
	wantNoTreasure(t, h, "after rotations")
	wantTreasure(t, h)
	h.Stop()

	key, away := filepath.Join(h.DataDir, "encryption-key.json"), filepath.Join(h.Dir, "key")
	if err := os.Rename(key, away); err != nil {
		t.Fatal(err)
	}
	wantRefused(t, h, `^skiff: .*: data-dir: the cluster's Secrets are encrypted under key \w+, and this server has none in .*$`)
	words := filepath.Join(h.Dir, "words")
	write(t, words, "correct horse\n"+recovery, 0o600)
	flags := []string{"--disable-agent", "--encryption-key-protection=passphrase", "--encryption-passphrase-file", words}
	h.Start(flags...)
	wantTreasure(t, h)
	if out := h.Skiff("secrets", "status"); !regexp.MustCompile(`(?m)^box .* passphrase$`).MatchString(out) {
		t.Errorf("output of status: %s", out)
	}
	h.Stop()
	write(t, words, "correct horse", 0o600)
	h.Start(flags...)
	wantTreasure(t, h)
	h.Stop()
	write(t, words, "wrong horse", 0o600)
	wantRefused(t, h, `^skiff: cannot open the key-encryption key in .*: the passphrase is wrong; .*$`, flags...)
	wantRefused(t, h, `^skiff: cannot open the key-encryption key in .*: set --encryption-passphrase-file to the file with its passphrase; .*$`)
	wantNoTreasure(t, h, "behind a passphrase")

	// Change from the passphrase to a KMS plugin.
	write(t, words, "correct horse", 0o600)
	plugin := kmstest.Start(t)
	h.Start("--disable-agent", "--encryption-key-protection", plugin.URL, "--encryption-passphrase-file", words)
	h.Stop()
	h.Start("--disable-agent", "--encryption-key-protection", plugin.URL)
	wantTreasure(t, h)
}

// TestPlainDisk checks that Secrets that an earlier release has stored unencrypted are removed from
// the disk.
func TestPlainDisk(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start("--disable-agent")
	h.Stop()
	storeInClear(t, h)
	if !holdsTreasure(t, h) {
		t.Fatal("there is nothing to find")
	}
	h.Start("--disable-agent")
	awaitSettled(t, h)
	wantNoTreasure(t, h, "after an upgrade")
	wantTreasure(t, h)

	// An interrupted rotation continues at the next start.
	rotate := h.Command(t.Context(), "skiff", "secrets", "rotate", "--kek")
	said, err := rotate.StderrPipe()
	if err == nil {
		err = rotate.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := said.Read(make([]byte, 1)); err != nil {
		t.Errorf("the rotation prints nothing: %v", err)
	}
	h.Kill()
	_ = rotate.Wait() // its server was killed
	h.Start("--disable-agent")
	wantTreasure(t, h)
	awaitSettled(t, h)
	wantTreasure(t, h)
}

// awaitSettled returns when everything is encrypted with the current key.
func awaitSettled(t *testing.T, h *host.Host) {
	t.Helper()
	await(t, "all Secrets have the key in use", func() bool {
		return strings.Contains(h.Skiff("secrets", "status"), "All objects use the current key")
	})
}

// TestServersKeys checks that all servers have the keys, including one that was down while they
// changed, but a witness does not. A backup contains them. If one server protects its key, no other
// one stores it unprotected unless the user configures that.
func TestServersKeys(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	var hosts []*host.Host
	for _, name := range []string{"one", "two", "small"} {
		hosts = append(hosts, host.New(t, host.Config{Network: lan, NodeName: name}))
	}
	one, two, small := hosts[0], hosts[1], hosts[2]
	words := filepath.Join(one.Dir, "words")
	write(t, words, "correct horse", 0o600)
	one.Start("--disable-agent", "--encryption-key-protection=passphrase", "--encryption-passphrase-file", words)
	for _, name := range []string{"kept", "changed"} {
		one.Kubectl("create", "secret", "generic", name, "--from-literal=a="+treasure, "--from-literal=b=x"+treasure)
	}
	one.Kubectl("delete", "secret", "changed")
	join := func(h *host.Host, flags ...string) {
		token := strings.TrimSpace(one.Skiff("token", "create", "--role", "server"))
		h.Start(append(flags, "--disable-agent", "--server", one.URL(), "--token", token)...)
	}
	wantRefused(t, two, `^skiff: join: server one protects the cluster's key-encryption key, but this machine would store it unprotected: .*$`,
		"--server", one.URL(), "--token", strings.TrimSpace(one.Skiff("token", "create", "--role", "server")))
	join(two, "--encryption-key-protection=none")
	join(small, "--witness")
	await(t, "all vote", func() bool {
		list := one.Skiff("node", "list")
		return strings.Count(list, "voter")+strings.Count(list, "witness")+strings.Count(list, "leader") >= 3
	})
	two.Kubectl("create", "secret", "generic", "changed", "--from-literal=a="+treasure, "--from-literal=b=x"+treasure)
	wantBoth := func(h *host.Host) {
		t.Helper()
		if out := h.Kubectl("get", "secrets", "-o", `go-template={{range .items}}{{.data.a | base64decode}} {{end}}`); out != treasure+" "+treasure+" " {
			t.Errorf("%s has %q", h.NodeName, out)
		}
	}
	wantBoth(one)
	wantBoth(two)

	two.Stop()
	rotation := make(chan string, 1)
	go func() { rotation <- one.Run("skiff", "secrets", "rotate", "--kek").Stdout }()
	await(t, "the status names the server that is down", func() bool {
		return regexp.MustCompile(`(?m)^two +update pending`).MatchString(one.Skiff("secrets", "status"))
	})
	wantBoth(one)
	two.Start("--disable-agent")
	wantBoth(two)
	if out := <-rotation; !strings.Contains(out, "All objects use the current key") {
		t.Errorf("output of rotate: %s", out)
	}
	for _, h := range hosts {
		wantNoTreasure(t, h, "on server "+h.NodeName)
	}
	if _, err := os.Stat(filepath.Join(small.DataDir, "encryption-key.json")); err == nil {
		t.Error("the witness has the key")
	}

	archive := filepath.Join(one.Dir, "archive")
	two.Skiff("backup", "save", archive)
	write(t, words, two.Skiff("backup", "passphrase"), 0o600)
	for _, h := range hosts {
		h.Kill() // a copy of a cluster that runs takes no writes
	}
	fresh := host.New(t, host.Config{Network: lan, NodeName: "two"})
	fresh.Skiff("backup", "restore", archive, "--backup-passphrase-file", words)
	fresh.Start("--disable-agent")
	wantBoth(fresh)
	fresh.Skiff("secrets", "rotate")
	wantBoth(fresh)
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for begin := time.Now(); !done(); script.Pause(begin) {
		if time.Since(begin) > time.Minute {
			t.Fatalf("timeout after a minute: %s", what)
		}
	}
}

// storeInClear converts the state to that of a release without encryption.
func storeInClear(t *testing.T, h *host.Host) {
	t.Helper()
	s, err := cluster.Open(cluster.Config{Dir: filepath.Join(h.DataDir, "store"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx := context.Background()
	var ops []store.Op
	for _, prefix := range []string{"skiff.internal/", "secrets/"} {
		list, err := s.List(ctx, prefix, store.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, item := range list.Items {
			ops = append(ops, store.Op{Key: item.Key, Expect: store.AnyRevision})
		}
	}
	for _, name := range []string{"kept", "changed", "deleted"} {
		secret := &corev1.Secret{
			Name: name, Namespace: "default", UID: "1", CreationTimestamp: metav1.Now(),
			Type: corev1.SecretTypeOpaque, Data: map[string][]byte{"a": []byte(treasure), "b": []byte("x" + treasure)},
		}
		value, err := secret.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		ops = append(ops, store.Op{Key: "secrets/default/" + name, Value: value})
	}
	if _, err = s.Txn(ctx, ops...); err == nil {
		_, err = s.Txn(ctx, store.Op{Key: "secrets/default/deleted", Expect: store.AnyRevision})
	}
	if err == nil {
		err = s.Close()
	}
	if err == nil {
		err = os.Remove(filepath.Join(h.DataDir, "encryption-key.json"))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// wantTreasure checks that the API returns the Secrets.
func wantTreasure(t *testing.T, h *host.Host) {
	t.Helper()
	out := h.Kubectl("get", "secrets", "-o", `go-template={{range .items}}{{.metadata.name}} {{range .data}}{{. | base64decode}} {{end}}{{end}}`)
	if want := "changed " + treasure + " x" + treasure + " kept " + treasure + " "; !strings.HasPrefix(out, want) {
		t.Errorf("the Secrets are %q, want %q", out, want)
	}
}

func wantNoTreasure(t *testing.T, h *host.Host, when string) {
	t.Helper()
	if holdsTreasure(t, h) {
		t.Errorf("%s, it is unencrypted", when)
	}
}

// holdsTreasure searches all files in the data directory, also for the base64 encoding.
func holdsTreasure(t *testing.T, h *host.Host) (found bool) {
	t.Helper()
	forms := [][]byte{[]byte(treasure)}
	for _, before := range []string{"", "x", "xx"} {
		coded := base64.StdEncoding.EncodeToString([]byte(before + treasure))
		forms = append(forms, []byte(coded[4:len(coded)-4]))
	}
	err := filepath.WalkDir(h.DataDir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		for _, form := range forms {
			if bytes.Contains(b, form) {
				t.Logf("%s has %s", path, form)
				found = true
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// wantRefused starts a server that must refuse to start, with one line that says why.
func wantRefused(t *testing.T, h *host.Host, message string, flags ...string) {
	t.Helper()
	r := h.Run("skiff", append([]string{"server", "--disable-agent"}, flags...)...)
	var said []string
	for line := range strings.Lines(r.Stderr) {
		if !strings.HasPrefix(line, "time=") {
			said = append(said, strings.TrimSpace(line))
		}
	}
	if r.Code != 1 || len(said) != 1 || !regexp.MustCompile(message).MatchString(said[0]) {
		t.Errorf("exit code %d, message %q, want one line that matches %q\n%s", r.Code, said, message, r.Stderr)
	}
}
