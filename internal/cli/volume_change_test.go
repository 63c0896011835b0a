package cli_test

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"skiff/internal/cli"
)

// TestVolumesWithOneName checks that no command chooses among copies of a volume, and that each says how the user can.
func TestVolumesWithOneName(t *testing.T) {
	volume := func(name, node, path, state string) string {
		return fmt.Sprintf(`{"name":%q,"namespace":"shop","claim":"db","node":%q,"path":%q,"state":%q}`, name, node, path, state)
	}
	orphan, deleted := volume("pvc-1", "old", "/v", "Orphaned")+",", volume("pvc-1", "old", "/v", "Deleted")+","
	onTwoNodes := orphan + volume("pvc-1", "new", "/v", "Orphaned")
	for _, test := range []struct {
		volumes, command string
		code             int
		want             string
	}{
		{onTwoNodes, "undelete pvc-1", 1, "its NODE with --node"},
		{onTwoNodes, "undelete shop/db", 1, "its NODE with --node"},
		{onTwoNodes, "delete pvc-1", 1, "its NODE with --node"},
		{deleted + volume("pvc-1", "new", "/v", "Deleted"), "purge --yes pvc-1", 1, "its NODE with --node"},
		{onTwoNodes, "undelete --all-orphaned", 1, "skiff volume undelete pvc-1 --node new\n"},
		{onTwoNodes, "undelete pvc-1 --node new", 0, "has volume pvc-1 on node new again"},
		{orphan + volume("pvc-1", "old", "/ssd/v", "Orphaned"), "undelete pvc-1", 1, "put old_ before"},
		{deleted + volume("pvc-1", "old", "/ssd/v", "Deleted"), "purge --yes pvc-1", 1, "/v or /ssd/v"},
		{orphan + volume("pvc-2", "new", "/w", "Orphaned"), "undelete shop/db", 1, "by its VOLUME; nothing"},
		{orphan + volume("pvc-2", "new", "/w", "Orphaned"), "undelete --all-orphaned", 1, "skiff volume undelete pvc-2\n"},
	} {
		_, kubeconfig := answering(t, http.StatusOK, `{"volumes":[`+test.volumes+`]}`)
		args := append(strings.Fields("skiff volume "+test.command), "--kubeconfig", kubeconfig)
		var out bytes.Buffer
		code := cli.Main(t.Context(), args, &out, &out)
		if code != test.code || !strings.Contains(out.String(), test.want) || code != 0 && strings.Contains(out.String(), " again.") {
			t.Errorf("%s of %s: exit code %d, %s", test.command, test.volumes, code, &out)
		}
	}
}
