package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/check"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/migrate/k3s"
	"skiff/runtime/instance"
	"skiff/server"
	"skiff/server/config"
)

// parsedSettings is what a service would make of its configuration. server is zero for an agent.
type parsedSettings struct {
	server server.Config
	box    check.Box
}

// parseSettings parses the configuration file of the service, with values that replace those in it.
func parseSettings(as datadir.Role, values map[string]any) (p parsedSettings, err error) {
	app := newApp(io.Discard, io.Discard)
	app.Command(string(as)).Action = func(c *cli.Context) (err error) {
		if err := errors.Join(applyConfig(c, "k3s", values, configKeys())...); err != nil {
			return err
		}
		if as == datadir.Agent {
			p.box, err = agentBox(c)
		} else if p.server, err = serverConfig(c); err == nil {
			p.box = boxOfServer(c, &p.server)
		}
		if located := locate(c, err); isInFile(located, c.String(flagConfig)) {
			return located
		}
		return err
	}
	err = app.Run([]string{"skiff", string(as)})
	return p, err
}

// isInFile reports whether an error is about a setting in a configuration file.
func isInFile(err error, path string) bool {
	return err != nil && strings.HasPrefix(err.Error(), path+": ")
}

func (b *k3sBox) target() k3s.Target {
	return k3s.Target{DataDir: b.journal.DataDir, ConfigDir: filepath.Dir(install.ConfigFile)}
}

// convertSettings finds the counterparts of k3s's settings, and parses them.
func (b *k3sBox) convertSettings(context.Context) (err error) {
	if b.settings, err = b.node.Plan(b.target()); err != nil {
		return err
	}
	for _, s := range b.plan.Settings {
		b.settings.Add(s.From, s.Key, s.Values...)
	}
	if slices.ContainsFunc(b.journal.HostPaths, b.node.UsesSocket) {
		b.settings.Add("pods mount the socket of containerd", "containerd-socket", b.node.Runtime().Socket)
	}
	b.blockers = append(b.blockers, noteLines(b.plan.Obstacles)...)
	err = b.settings.Check(func(text []byte) error {
		values, err := b.newSettings(text)
		if err == nil {
			b.parsed, err = parseSettings(b.journal.Role, values)
		}
		return err
	})
	b.block(b.settings.Blockers())
	if cause := errors.Unwrap(err); isInFile(cause, install.ConfigFile) {
		return fmt.Errorf("%w\ncorrect that file; it needs none of the settings of k3s, which the move converts by itself", cause)
	}
	return err
}

// newSettings returns the settings in a text that the user's configuration file does not have, and those of the move itself.
func (b *k3sBox) newSettings(text []byte) (map[string]any, error) {
	converted, err := parseConfig("k3s", text)
	if err != nil {
		return nil, err
	}
	users, err := readConfig(install.ConfigFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	values := map[string]any{}
	maps.Copy(values, converted)
	maps.DeleteFunc(values, func(key string, _ any) bool { return users[key] != nil })
	if b.journal.DataDir != instance.DefaultDataDir || users[flagDataDir] != nil {
		values[flagDataDir] = b.journal.DataDir
	}
	b.addLine(values)
	return values, nil
}

// serviceSettings returns what to write to the configuration file.
func (b *k3sBox) serviceSettings() (settings []install.Setting, err error) {
	values, err := b.newSettings(b.settings.ConfigYAML())
	if err != nil {
		return nil, err
	}
	if b.journal.Line != nil && b.journal.Role == datadir.Server { // the cluster's also reflect its objects, and what the user has chosen
		maps.DeleteFunc(values, func(key string, _ any) bool { return slices.Contains(config.SharedKeys(), key) })
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		s := install.Setting{Key: key}
		_, s.List = values[key].([]any)
		_, s.Bool = values[key].(bool)
		if s.Values, err = configTexts(values[key]); err != nil {
			return nil, err
		}
		settings = append(settings, s)
	}
	if dirs := b.placement.VolumeDirs; len(dirs) > 0 {
		dirs = append(slices.Clone(b.parsed.box.VolumeDirs), dirs...)
		slices.Sort(dirs)
		settings = append(settings, install.Setting{Key: "volume-dir", List: true, Values: slices.Compact(dirs)})
	}
	return settings, nil
}
