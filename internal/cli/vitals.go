package cli

import (
	"context"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/check"
	"skiff/internal/cli/lastgood"
	"skiff/internal/cli/status"
	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/internal/host/vitals"
	"skiff/internal/protocol/health"
	"skiff/internal/texts"
	"skiff/runtime/instance"
)

// newVitals returns the monitor of this process's box. It must be called before the process publishes its state.
func newVitals(c *cli.Context, as datadir.Role, box check.Box) *vitals.Monitor {
	args, _ := c.App.Metadata[argumentsKey].([]string)
	config := &configWatch{path: c.String(flagConfig), inUse: configOf(c), check: func() error { return checkConfig(as, args) }}
	return &vitals.Monitor{
		DataDir: box.DataDir, VolumeDirs: box.VolumeDirs, Booted: runstate.FirstSinceBoot(instance.Of(box.DataDir).RunDir()),
		Checks: []vitals.Check{config.problems, status.WatchBox(box)},
	}
}

// configWatch compares the configuration file with the settings in use.
type configWatch struct {
	path  string
	inUse configInUse
	check func() error

	// checked is the fingerprint of the last settings that check has accepted.
	checked string
}

func (w *configWatch) problems(context.Context) []health.Problem {
	text, _ := os.ReadFile(w.path) // check says why
	now := lastgood.Split(text)
	if maps.Equal(now, w.inUse.settings) {
		return nil
	}
	if w.inUse.rejected != "" {
		return status.ConfigProblems(w.inUse.rejected, nil)
	}
	if w.checked != now.Fingerprint() {
		if err := w.check(); err != nil {
			return status.ConfigProblems("", err)
		}
		w.checked = now.Fingerprint()
	}
	// `skiff install` formats the file again when it removes the token.
	before, _ := parseConfig("", w.inUse.settings.Text())
	after, _ := parseConfig("", now.Text())
	changed := slices.DeleteFunc(configKeys(), func(key string) bool { return reflect.DeepEqual(before[key], after[key]) })
	if slices.Sort(changed); len(changed) == 0 {
		return nil
	}
	p := health.Warning.Problem("RestartNeeded", fmt.Sprintf("the change of %s in %s is waiting for a restart", texts.Some(slices.Compact(changed), 5), w.path), "restart skiff there; its pods keep running")
	return []health.Problem{p}
}
