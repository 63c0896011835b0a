package k3s

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

func (p *Plan) registriesFile() string { return filepath.Join(p.to.ConfigDir, "registries.yaml") }

func (p *Plan) registriesPath(Setting) { p.say(Kept, "the file is copied to "+p.registriesFile()) }

// registries takes registries.yaml along, which has the same format in Skiff, and gives each of its keys a line.
func (p *Plan) registries() {
	path := cmp.Or(p.node.Settings.Get("private-registry"), p.node.path(configDir, "registries.yaml"))
	if !exists(path) {
		return
	}
	var sections map[string]any
	if err := yaml.Unmarshal(p.read(path), &sections); err != nil {
		p.errs = append(p.errs, fmt.Errorf("%s: %w", path, err))
	}
	p.takeWithReferences(RegistryFile, path, p.registriesFile())
	for _, section := range slices.Sorted(maps.Keys(sections)) {
		hosts, _ := sections[section].(map[string]any) // k3s ignores other sections
		for _, host := range slices.Sorted(maps.Keys(hosts)) {
			entry, _ := hosts[host].(map[string]any)
			if len(entry) == 0 && section == "mirrors" {
				p.begin(section+": "+host, path, 0)
				p.say(Needless, "not needed: nodes share the images of all registries")
			}
			for _, name := range slices.Sorted(maps.Keys(entry)) {
				p.registryKey(section+": "+host+": "+name, path, section+"."+name, entry[name])
			}
		}
	}
}

func (p *Plan) registryKey(what, path, key string, value any) {
	switch key {
	case "mirrors.endpoint", "mirrors.rewrite", "configs.tls":
		shown := strings.Join(fieldValues("", value), ", ")
		p.begin(what+": "+regexp.MustCompile(`(//|^|, )[^/ ]*@`).ReplaceAllString(shown, "$1"+hidden+"@"), path, 0)
	case "configs.auth":
		p.begin(what+": "+hidden, path, 0)
	default:
		p.begin(what+": "+hidden, path, 0)
		p.say(Lost, "Skiff ignores it; credentials belong in `auth`, below `configs`")
		return
	}
	p.say(Kept, "the same in "+p.registriesFile())
}
