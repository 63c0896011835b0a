// Package load reads a Compose project with the specification's library, like docker compose.
//
// The library would open files by itself for include, extends, env_file and label_file. This package gets all of them
// from a compose.Reader instead. It sets the process's HOME and logrus's hooks, so calls must not overlap.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"skiff/internal/protocol/compose"
)

// Project is a loaded project. Its services' env_file and label_file have not been read.
type Project struct {
	*types.Project
	// Model has the attributes as maps and lists, also those of inactive profiles.
	Model map[string]any
	// Files reads what the project refers to.
	Files *Files
}

// Load reads a project. unset are the variables without a value on which it depends; they may be the cause of err.
func Load(r compose.Request, read compose.Reader) (p *Project, unset []string, err error) {
	files := newFiles(cmp.Or(r.Dir, compose.NoDir), read)
	env, err := files.variables(files.dir, r.EnvFiles, r.Environment)
	if err != nil {
		return nil, nil, err
	}
	env = env.Merge(types.Mapping{"PWD": files.dir})
	if err := os.Setenv("HOME", env["HOME"]); err != nil {
		return nil, nil, err
	}
	paths, err := files.find(r.Files, env)
	if err != nil {
		return nil, nil, err
	}
	if env[consts.ComposeProjectName], err = files.projectName(r, paths, env); err != nil {
		return nil, nil, err
	}
	profiles := r.Profiles
	if len(profiles) == 0 {
		profiles = strings.Fields(strings.ReplaceAll(env[consts.ComposeProfiles], ",", " "))
	}
	unset = watchUnset(func() { p, err = files.load(paths, env, profiles) })
	if err != nil {
		return nil, unset, err
	}
	// Each variable costs another load, which tells whether only inactive profiles use it.
	if len(p.DisabledServices)+len(p.DisabledJobs) == 0 || len(unset) > 20 {
		return p, unset, nil
	}
	return p, slices.DeleteFunc(unset, func(name string) bool {
		other, err := files.load(paths, env.Clone().Merge(types.Mapping{name: "1"}), profiles)
		return err == nil && reflect.DeepEqual(p.active(), other.active())
	}), nil
}

func (p *Project) active() []any {
	used := p.WithoutUnnecessaryResources()
	return []any{used.Services, used.Jobs, used.Volumes, used.Networks, used.Secrets, used.Configs}
}

func (f *Files) load(paths []string, env types.Mapping, profiles []string) (*Project, error) {
	details, err := f.details(f.dir, paths, env, nil)
	if err != nil {
		return nil, err
	}
	options := f.options(details, func(o *loader.Options) { o.Profiles = profiles })
	model, err := loader.LoadModelWithContext(context.Background(), details, options...)
	if err != nil {
		return nil, err
	}
	delete(model, "include")
	// The library takes the model apart.
	project, err := loader.ModelToProject(mapStrings(model, strings.Clone).(map[string]any), loader.ToOptions(&details, options), details)
	return &Project{Project: project, Model: model, Files: f}, err
}

func (f *Files) options(details types.ConfigDetails, more func(*loader.Options)) []func(*loader.Options) {
	return []func(*loader.Options){more, func(o *loader.Options) {
		o.SetProjectName(details.Environment[consts.ComposeProjectName], true)
		o.SkipInclude, o.SkipResolveEnvironment, o.SkipResolveLabels = true, true, true
		o.ResourceLoaders = []loader.ResourceLoader{extended{f, details.WorkingDir}}
	}}
}

// find returns the project's files, in the order in which they override one another.
func (f *Files) find(names []string, env types.Mapping) (paths []string, err error) {
	if list := env[consts.ComposeFilePath]; len(names) == 0 && list != "" {
		names = strings.Split(list, cmp.Or(env[consts.ComposePathSeparator], ":"))
	}
	first := func(names ...string) []string {
		for _, name := range names {
			if _, err := f.Read(abs(f.dir, name)); !errors.Is(err, fs.ErrNotExist) {
				return []string{name}
			}
		}
		return nil
	}
	if len(names) == 0 {
		if names = first(compose.FileNames()...); names == nil {
			return nil, fmt.Errorf("%s has no compose.yaml or docker-compose.yml: name the file", f.dir)
		}
		names = append(names, first("compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml")...)
	}
	for _, name := range slices.Concat(names, first(compose.SkiffFile)) {
		if path := abs(f.dir, name); !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

func (f *Files) projectName(r compose.Request, paths []string, env types.Mapping) (string, error) {
	if name := cmp.Or(r.Project, env[consts.ComposeProjectName]); name != "" {
		if loader.NormalizeProjectName(name) != name {
			return "", loader.InvalidProjectNameErr(name)
		}
		return name, nil
	}
	var name string
	for _, path := range paths {
		for _, h := range f.heads(path) {
			name = cmp.Or(h.Name, name)
		}
	}
	name, _ = template.Substitute(name, env.Resolve) // the library reports it
	folder := cmp.Or(r.Dir, r.Namespace)
	if name = cmp.Or(loader.NormalizeProjectName(name), loader.NormalizeProjectName(filepath.Base(folder))); name == "" {
		return "", errors.New("the project has no name: add a line like `name: shop` to the file")
	}
	return name, nil
}

// mapStrings returns a copy of a model with changed values.
func mapStrings(value any, change func(string) string) any {
	switch v := value.(type) {
	case string:
		return change(v)
	case []any:
		v = slices.Clone(v)
		for i := range v {
			v[i] = mapStrings(v[i], change)
		}
		return v
	case map[string]any:
		v = maps.Clone(v)
		for key := range v {
			v[key] = mapStrings(v[key], change)
		}
		return v
	}
	return value
}
