package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/lastgood"
	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/runtime/instance"
)

// configInUse is the configuration file with which a server or an agent starts.
type configInUse struct {
	settings lastgood.Settings
	// fallback is the path of the last good file if that replaces the user's, and rejected says why.
	fallback, rejected string
}

// configInUseKey is its key in the app's metadata.
const configInUseKey = "config-in-use"

func configOf(c *cli.Context) configInUse {
	in, _ := c.App.Metadata[configInUseKey].(configInUse)
	return in
}

// withLastGoodConfig returns an action that uses the last configuration file that has started, if the present one does not.
func withLastGoodConfig(as datadir.Role, action cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		c.App.Metadata[configInUseKey] = chooseConfig(c, as)
		return action(c)
	}
}

func chooseConfig(c *cli.Context, as datadir.Role) configInUse {
	text, readErr := os.ReadFile(c.String(flagConfig)) // loadConfig reports it
	now, dir := lastgood.Split(text), c.String(flagDataDir)
	if values, _ := parseConfig("", []byte(now[flagDataDir])); values[flagDataDir] != nil && !c.IsSet(flagDataDir) {
		dir = fmt.Sprint(values[flagDataDir])
	}
	path := filepath.Join(dir, datadir.LastGoodConfigFile)
	kept, err := os.ReadFile(path)
	good := lastgood.Split(kept)
	// Somebody at a terminal would rather correct the mistake.
	if readErr != nil || err != nil || maps.Equal(good, now) || isTerminal(c.App.Writer) {
		return configInUse{settings: now}
	}
	args, _ := c.App.Metadata[argumentsKey].([]string)
	why := cmp.Or(checkConfig(as, args), repeatedFailure(dir, now))
	if _, found := lastgood.Obstacle(good, now, configKeys()); why == nil || found || applyLines(c, lastgood.Token(text)) != nil {
		return configInUse{settings: now}
	}
	return configInUse{good, path, why.Error()}
}

// repeatedFailure returns why the last start with these settings has failed, if it was at least the third failure in a row.
func repeatedFailure(dataDir string, settings lastgood.Settings) error {
	s, _ := runstate.Read(instance.Of(dataDir).RunDir())
	if s == nil || s.Phase != runstate.Failed || s.URL != "" || s.Config != settings.Fingerprint() || s.Before == nil || s.Before.Count < 2 {
		return nil
	}
	return errors.New(s.Error)
}

// publish tells the log and other commands which settings are in use.
func (in configInUse) publish(state *runstate.Writer) {
	if in.settings != nil {
		state.Configured(in.settings.Fingerprint(), in.rejected)
	}
	if in.fallback != "" {
		slog.Error("the changed configuration file does not start, so the last one that did is in use; correct it, and restart skiff", "using", in.fallback, "err", in.rejected)
	}
}

// keep records that the settings have started.
func (in configInUse) keep(dataDir string) {
	path, text := filepath.Join(dataDir, datadir.LastGoodConfigFile), in.settings.Text()
	if old, err := os.ReadFile(path); in.settings == nil || err == nil && bytes.Equal(old, text) {
		return
	}
	if err := atomicfile.WriteSync(path, text, 0o600); err != nil {
		slog.Warn("cannot keep a copy of the configuration to return to", "err", err)
	}
}
