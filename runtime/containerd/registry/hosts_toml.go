package registry

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/pelletier/go-toml/v2"
)

// hostFields are the keys that containerd knows, for the server and for each host.
type hostFields struct {
	Capabilities []string       `toml:"capabilities"`
	CA           any            `toml:"ca"`
	Client       any            `toml:"client"`
	SkipVerify   bool           `toml:"skip_verify"`
	Header       map[string]any `toml:"header"`
	OverridePath bool           `toml:"override_path"`
	DialTimeout  string         `toml:"dial_timeout"`
}

// checkHostsFile returns an error if a hosts.toml is invalid. containerd would only log that, and
// pull from somewhere else than the file says.
func checkHostsFile(path string) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the directory has only certificates
	}
	var f struct {
		hostFields
		Server string                `toml:"server"`
		Host   map[string]hostFields `toml:"host"`
	}
	if err == nil {
		err = toml.Unmarshal(text, &f)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, oneLine(err))
	}
	all := f.Capabilities
	for _, h := range f.Host {
		all = append(all, h.Capabilities...)
	}
	for _, c := range all {
		if !slices.Contains([]string{"pull", "resolve", "push", "referrers"}, c) {
			return fmt.Errorf("%s: unknown capability %q, expected pull, resolve, push or referrers", path, c)
		}
	}
	return nil
}

// oneLine adds the position to an error of the TOML library.
func oneLine(err error) error {
	if decode, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, column := decode.Position()
		return fmt.Errorf("line %d, column %d: %w", line, column, err)
	}
	return err
}
