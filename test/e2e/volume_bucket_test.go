package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"skiff/test/e2e/host"
)

// TestVolumesInBucket brings a deleted application back from a real S3 server.
func TestVolumesInBucket(t *testing.T) {
	program := sure(filepath.Abs("../../bin/peers/versitygw"))
	if _, err := os.Stat(program); err != nil {
		t.Skip("make test-s3 runs this test")
	}
	t.Parallel()
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	const address = "127.0.0.1:9000"
	h := host.New(t, host.Config{})
	server := h.Command(t.Context(), program, "--access", "key", "--secret", "secret", "--port", address, "posix", "--sidecar", t.TempDir(), root)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the context has killed it
	write(t, h.ConfigFile, string(sure(os.ReadFile(h.ConfigFile)))+
		"backup-to: s3://backups/home\nbackup-s3-endpoint: http://"+address+"\nbackup-s3-access-key: key\nbackup-s3-secret-key: secret\n")
	h.Start()
	h.ImportBox()

	k := keeper{h, t}
	k.apply(wikiApp("wiki"))
	k.inWiki("wiki", "head -c 40000000 /dev/urandom >large; md5sum large >sum", "")
	k.prints("s3://backups/home", "volume", "backup", "wiki/data")
	k.Skiff("volume", "backup", "wiki/data", "--verify")
	k.says("+volumes", "backup", "list")
	k.Kubectl("delete", "namespace", "wiki")
	k.Skiff("backup", "restore", "--namespace", "wiki")
	k.inWiki("wiki", "md5sum -c sum", "large: OK")
}
