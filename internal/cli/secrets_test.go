package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"skiff/server/encryption"
)

func TestWriteEncryption(t *testing.T) {
	now := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	day := now.Add(-24 * time.Hour)
	var out strings.Builder
	err := writeEncryption(&out, encryption.StatusResponse{Unknown: []string{"widget.example.com"},
		Resources: []string{"configmaps", "secrets", "widget.example.com"}, KEK: "0123456789ab", KEKCreated: day, Plain: 1,
		Keys: []encryption.KeyStatus{{ID: 2, Created: now, Objects: 3, Primary: true}, {ID: 1, Created: day, Objects: 20}},
		Servers: []encryption.ServerStatus{
			{Name: "a", Protection: "none", Path: "/key.json", Current: true}, {Name: "b", Protection: "tpm:/dev/tpm", Current: true},
			{Name: "c", Protection: "passphrase", Current: true}, {Name: "d", Protection: "unix:///kms", Current: true}, {Name: "e"},
		}}, now)
	want := `Encrypted: configmaps, secrets, widget.example.com. Objects not encrypted yet: 1.
encryption-resources names unknown resources: widget.example.com. Check the spelling, or ignore this if they will be defined later.

KEY   AGE   OBJECTS   STATE
2     0s    3         current
1     24h   20        retired

SERVER   KEY-ENCRYPTION KEY   AGE   PROTECTED BY
a        0123456789ab         24h   nothing: whoever can read /key.json can decrypt the Secrets
b        0123456789ab         24h   TPM
c        0123456789ab         24h   passphrase
d        0123456789ab         24h   KMS plugin at unix:///kms
e        update pending             not known yet
`
	got := ""
	for line := range strings.Lines(out.String()) {
		got += strings.TrimRight(line, " \n") + "\n"
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("-want +got:\n%s\n%v", diff, err)
	}
}
