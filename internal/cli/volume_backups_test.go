package cli_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"skiff/internal/cli"
)

// TestBackupsOutOfReach checks that backups which cannot be read are not reported as absent.
func TestBackupsOutOfReach(t *testing.T) {
	const unread = `"unread":["node://attic: no route to host"]`
	for _, test := range []struct {
		catalog, command string
		code             int
		want             string
	}{
		{`{}`, "backups", 0, "No backups were found"},
		{`{` + unread + `}`, "backups", 1, "there may be some"},
		{`{` + unread + `}`, "backups -o json", 1, "there may be some"},
		{`{` + unread + `}`, "forget --backup 12345678 shop/data", 1, "there may be some"},
		{`{"backups":[{"claim":"data"}],` + unread + `}`, "backups", 0, "no route to host"},
	} {
		_, kubeconfig := answering(t, http.StatusOK, test.catalog)
		args := append(strings.Fields("skiff volume "+test.command), "--kubeconfig", kubeconfig)
		var out, errs bytes.Buffer
		if code := cli.Main(t.Context(), args, &out, &errs); code != test.code || !strings.Contains(errs.String(), test.want) {
			t.Errorf("%s of %s: exit code %d, %s%s", test.command, test.catalog, code, &out, &errs)
		}
	}
}
