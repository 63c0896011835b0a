package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/internal/cli/lastgood"
	"skiff/internal/kube/configfile"
)

// loadConfig sets flags from the configuration file, unless the command line or the environment has
// set them. It returns all errors at once, one per line, including unknown keys and variables. A
// file that the user has named must exist.
func loadConfig(c *cli.Context) error {
	return loadConfigFile(c, cmp.Or(configOf(c).fallback, c.String(flagConfig)), c.IsSet(flagConfig))
}

// loadConfigFile is like loadConfig with another file, which may be missing unless it is required.
func loadConfigFile(c *cli.Context, path string, required bool) error {
	known := configKeys()
	mistakes := checkEnvironment(os.Environ(), known)
	values, err := readConfig(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !required:
	case err != nil:
		mistakes = append(mistakes, err)
	default:
		mistakes = append(mistakes, applyConfig(c, path, values, known)...)
	}
	if len(mistakes) == 0 {
		return nil
	}
	return usageError{errors.Join(mistakes...)}
}

func readConfig(path string) (map[string]any, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("config: %w; run this with sudo", err)
	}
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	return parseConfig(path, b)
}

func parseConfig(path string, b []byte) (map[string]any, error) {
	var values map[string]any
	if err := configfile.Unmarshal(b, &values); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return values, nil
}

func applyConfig(c *cli.Context, path string, values map[string]any, known []string) (mistakes []error) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		texts, err := configTexts(values[key])
		if !slices.Contains(known, key) {
			mistakes = append(mistakes, fmt.Errorf("%s: unknown key %q%s", path, key, cmp.Or(k3sHint(key, texts...), didYouMean(key, known))))
			continue
		}
		if c.IsSet(key) || !slices.Contains(flagNames(c.Command.Flags), key) {
			continue
		}
		setByFile(c, path, key)
		if err != nil {
			mistakes = append(mistakes, fmt.Errorf("%s: %s: %w", path, key, err))
			continue
		}
		for _, text := range texts {
			if err := c.Set(key, text); err != nil {
				mistakes = append(mistakes, fmt.Errorf("%s: %s: invalid value %q: %w", path, key, text, err))
			}
		}
	}
	return mistakes
}

// configTexts returns a YAML value as on the command line, with one string for each time that the
// flag is given.
func configTexts(value any) ([]string, error) {
	switch v := value.(type) {
	case nil:
		return nil, nil
	case string:
		return []string{v}, nil
	case bool:
		return []string{strconv.FormatBool(v)}, nil
	case float64:
		return []string{strconv.FormatFloat(v, 'f', -1, 64)}, nil
	case []any:
		var texts []string
		for _, e := range v {
			t, err := configTexts(e)
			if err != nil {
				return nil, err
			}
			texts = append(texts, t...)
		}
		return texts, nil
	default:
		return nil, errors.New("must be a string, a number, true, false, or a list of these")
	}
}

// dataDir returns the data directory from the flags or the configuration file. It is
// absolute, as in the server, because names of links and cgroups are derived from it.
func dataDir(c *cli.Context) (string, error) {
	if err := loadConfig(c); err != nil {
		return "", err
	}
	return absoluteDataDir(c)
}

// dataDirDespiteTypos is like dataDir, for commands that have to work while the process runs with earlier settings. It only
// warns of other mistakes.
func dataDirDespiteTypos(c *cli.Context) (string, error) {
	if err := loadConfig(c); err != nil && !errors.Is(err, fs.ErrPermission) {
		text, readErr := os.ReadFile(c.String(flagConfig))
		if readErr != nil || strings.Contains(err.Error(), flagDataDir) || applyLines(c, lastgood.Split(text)[flagDataDir]) != nil {
			return "", err // it may mean another cluster
		}
		printError(c.App.ErrWriter, fmt.Errorf("warning: %w", err))
	}
	return absoluteDataDir(c)
}

// applyLines applies a part of the configuration file.
func applyLines(c *cli.Context, lines string) error {
	values, err := parseConfig(c.String(flagConfig), []byte(lines))
	return errors.Join(append(applyConfig(c, c.String(flagConfig), values, configKeys()), err)...)
}

func absoluteDataDir(c *cli.Context) (string, error) {
	if c.String(flagDataDir) == "" {
		return "", usagef("data-dir: must not be empty")
	}
	return filepath.Abs(c.String(flagDataDir))
}

// configKeys returns the names of the server's and the agent's flags, because both can share a
// file.
func configKeys() []string {
	keys := slices.Concat(flagNames(serverFlags()), flagNames(agentFlags()))
	slices.Sort(keys)
	keys = slices.Compact(keys)
	return slices.DeleteFunc(keys, func(k string) bool { return k == flagConfig })
}

func flagNames(flags []cli.Flag) []string {
	var names []string
	for _, f := range flags {
		names = append(names, f.Names()...)
	}
	return names
}

// checkEnvironment reports unknown SKIFF_ variables. It ignores the variables that pods get for a
// service named skiff.
func checkEnvironment(environ, known []string) (mistakes []error) {
	flags := append([]string{flagConfig}, known...)
	for _, e := range environ {
		name, _, _ := strings.Cut(e, "=")
		if !strings.HasPrefix(name, envPrefix) || isServiceVariable(name) {
			continue
		}
		if flag := envFlag(name); !slices.Contains(flags, flag) {
			mistakes = append(mistakes, fmt.Errorf("unknown variable %s%s", name, cmp.Or(k3sVariableHint(name, flags), didYouMeanVariable(flag, flags))))
		}
	}
	return mistakes
}

func isServiceVariable(name string) bool {
	return strings.HasPrefix(name, "SKIFF_SERVICE_") || strings.HasPrefix(name, "SKIFF_PORT")
}
