package cli

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/release"
	"skiff/internal/release/releasetest"
	"skiff/internal/version"
	"skiff/server/controllers/upgrade"
)

func TestParseWindow(t *testing.T) {
	for text, want := range map[string]string{
		"02:00-04:00":                       "&{[] 02:00 04:00 }",
		"Sat,Sun 22:00-05:00 Europe/Berlin": "&{[Sat Sun] 22:00 05:00 Europe/Berlin}",
		"02:00-04:00 Asia/Tokyo":            "&{[] 02:00 04:00 Asia/Tokyo}",
		"tonight":                           "is not like",
		"Saturday 02:00-04:00":              "use Mon, Tue",
		"02:00-25:00":                       "use times like",
		"02:00-04:00 Local":                 "use a name like",
	} {
		if got := fmt.Sprint(parseWindow(text)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestUpgradeSaysWhatIsVerified(t *testing.T) {
	defer func(key string) { version.ReleaseKey = key }(version.ReleaseKey)
	version.ReleaseKey = releasetest.PublicKey()
	a, path := release.Archive{Version: "v0.3.0", Arch: "arm"}, filepath.Join(t.TempDir(), "archive")
	files := append(releasetest.Files(a, []byte("signed")), releasetest.File{Name: "install.sh", Data: []byte("not signed")})
	if err := os.WriteFile(path, releasetest.Pack(t, gzip.NoCompression, files), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err := putArchives(&out, t.TempDir(), map[release.Archive]string{a: path})
	if want := "has Skiff v0.3.0 for arm. Its executable has a valid signature; its other files are neither verified nor installed.\n"; err != nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, %v, want %q", &out, err, want)
	}
}

func TestFollowUpgrade(t *testing.T) {
	down := errors.New("connection refused")
	blocked := upgrade.Status{Phase: upgrade.Blocked, Message: "waiting", Nodes: []upgrade.NodeStatus{{Name: "shed", Phase: upgrade.Blocked, Message: "it is off"}}}
	stale := upgrade.Status{ObservedGeneration: -1, Phase: upgrade.Failed}
	for want, answers := range map[string][]any{
		"^[2/2] done\n<nil>": {stale, blocked, down, blocked, upgrade.Status{Phase: upgrade.Complete, Message: "done", Upgraded: 2, Total: 2}},
		"^[0/0] waiting\n  shed: it is off\nupgrade: 0 of 0": {blocked},
		"upgrade: it has crashed":                            {upgrade.Status{Phase: upgrade.Failed, Message: "it has crashed"}},
		"shows the progress.\n<nil>":                         {upgrade.Status{Phase: upgrade.Scheduled}},
		"`skiff status`: connection refused":                 {blocked, down},
		"no controller has picked it up":                     {stale},
		"upgrade: the Upgrade was deleted; n":                {apierrors.NewNotFound(upgrade.Resource.GroupResource(), upgrade.Name)},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			err := followUpgrade(t.Context(), &out, func(context.Context) (*upgrade.Upgrade, error) {
				next := answers[0]
				answers = answers[min(1, len(answers)-1):]
				if err, ok := next.(error); ok {
					return nil, err
				}
				return &upgrade.Upgrade{Status: next.(upgrade.Status)}, nil
			})
			if got := "^" + out.String() + fmt.Sprint(err); !strings.Contains(got, want) {
				t.Errorf("%s\nwant %s", got, want)
			}
		})
	}
}
