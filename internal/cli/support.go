package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/check"
	"skiff/internal/cli/status"
	"skiff/internal/cli/support"
	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/runtime/instance"
	"skiff/server/backup"
)

func supportCommand() *cli.Command {
	return &cli.Command{
		Name:      "support",
		Usage:     "write an archive for a bug report, without secrets",
		UsageText: "skiff support [FILE]",
		Description: `The archive has this box's versions, status, configuration and log and, if a server answers, the state
of the cluster's nodes and workloads. It has names and addresses, but no keys, tokens, Secrets,
ConfigMaps, variables, commands or logs of pods. In messages, it keeps only Skiff's own words, names and
numbers; all else becomes a placeholder such as ~3fa2c1. Nothing is sent anywhere.`,
		Flags:  withHiddenSettings(adminFlags()),
		Action: runSupport,
	}
}

func runSupport(c *cli.Context) error {
	if c.Args().Len() > 1 {
		return usagef("skiff support takes one file, got %d", c.Args().Len())
	}
	path := cmp.Or(c.Args().First(), "skiff-support-"+time.Now().UTC().Format("20060102-150405")+".tar.gz")
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("support: %s exists; remove it, or name another file", path)
	}
	o, err := supportOptions(c)
	if err == nil {
		err = atomicfile.WriteStream(path, 0o600, func(w io.Writer) error { return support.Write(c.Context, w, o) })
	}
	if err != nil {
		return fmt.Errorf("support: %w", err)
	}
	fmt.Fprintf(c.App.Writer, "Wrote %s. It has the names and addresses of your boxes and workloads: look through it before you publish it.\n", path)
	return nil
}

func supportOptions(c *cli.Context) (support.Options, error) {
	box, err := statusOptions(c)
	if box.Instance.Hidden {
		return support.Options{}, errors.New("only root may read the data directory; run this with sudo")
	}
	if err != nil && box.Instance.DataDir == "" {
		return support.Options{}, err
	}
	box.Public = true
	dir := box.Instance.DataDir
	o := support.Options{DataDir: dir, RunDir: instance.Of(dir).RunDir(), LogCommand: box.Instance.Log, NoAPI: errors.New("no server is running on this box, or it has no credentials")}
	if box.Client != nil {
		o.API = box.Client.Discovery().RESTClient()
	}
	settings, settingsErr := readConfig(c.String(flagConfig))
	o.Secrets, o.SecretFiles = knownSecrets(c, dir, settings)
	o.Names = configKeys()
	o.Reports = []support.Report{
		{Name: "version.txt", Form: support.Verbatim, Write: func(_ context.Context, w io.Writer) error {
			v, err := readVersions()
			return errors.Join(err, v.write(w))
		}},
		{Name: "status.txt", Write: func(ctx context.Context, w io.Writer) error {
			return errors.Join(err, status.Look(ctx, box).Write(w, box.Now)) // err is about a damaged data directory
		}},
		{Name: "check.txt", Write: func(ctx context.Context, w io.Writer) error {
			check.Run(ctx, w, box.Checks)
			return nil
		}},
		{Name: "config.txt", Write: func(_ context.Context, w io.Writer) error {
			writeSettings(w, settings)
			if settingsErr != nil && !errors.Is(settingsErr, fs.ErrNotExist) {
				return errors.New("the configuration file cannot be read, or is not valid YAML")
			}
			return nil
		}},
	}
	return o, nil
}

// isSecretSetting reports whether a key of the configuration file may have a secret. An unknown one may be a
// misspelled token.
func isSecretSetting(key string) bool { return secretFlag(key) || !slices.Contains(configKeys(), key) }

// writeSettings writes the values in the configuration file. The file itself may have secrets in comments.
func writeSettings(w io.Writer, settings map[string]any) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		value := settings[key]
		if isSecretSetting(key) {
			value = support.Redacted
		}
		if list, ok := value.([]any); ok { // brackets would count as a citation
			value = strings.Trim(fmt.Sprint(list), "[]")
		}
		fmt.Fprintf(w, "%s: %v\n", key, value)
	}
}

// knownSecrets returns the secrets of the box, and the files that have more.
func knownSecrets(c *cli.Context, dir string, settings map[string]any) (secrets, files []string) {
	for key, value := range settings {
		if isSecretSetting(key) {
			secrets = append(secrets, fmt.Sprint(value))
		}
	}
	// The service's variables are in a file, which sudo does not pass on.
	service, _ := os.ReadFile("/etc/default/skiff") // most boxes have none
	for _, variable := range append(os.Environ(), strings.Split(string(service), "\n")...) {
		if name, value, _ := strings.Cut(variable, "="); secretFlag(strings.ToLower(strings.ReplaceAll(name, "_", "-"))) {
			secrets = append(secrets, strings.Trim(value, `"'`))
		}
	}
	if _, err := os.Stat(datadir.PKI(dir)); err == nil {
		passphrase, _ := backup.Passphrase(dir) // an agent has none
		secrets = append(secrets, passphrase)
	}
	files = []string{filepath.Join(dir, datadir.TokenFile)}
	for _, flag := range secretFileFlags {
		files = append(files, c.String(flag))
	}
	return secrets, files
}
