package load

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// maxIncludes limits the included projects. A few files that include one another twice can stand for millions.
const maxIncludes = 1000

// head is what has to be known of a YAML document before the library gets it.
type head struct {
	Name    string
	Include []any
}

// heads leaves it to the library to report errors.
func (f *Files) heads(path string) (heads []head) {
	content, _ := f.Read(path)
	for decoder := yaml.NewDecoder(bytes.NewReader(content)); ; {
		var h head
		if decoder.Decode(&h) != nil {
			return heads
		}
		heads = append(heads, h)
	}
}

// details returns the files of a project, each after those that it includes. outer are the files that include them.
func (f *Files) details(dir string, paths []string, env types.Mapping, outer []string) (types.ConfigDetails, error) {
	d := types.ConfigDetails{WorkingDir: dir, Environment: env}
	for _, path := range paths {
		content, err := f.Read(path)
		if err != nil {
			return d, err
		}
		if slices.Contains(outer, path) {
			return d, fmt.Errorf("%s includes itself", path)
		}
		includes, err := f.includesOf(path, env)
		if err != nil {
			return d, fmt.Errorf("%s: include: %w", path, err)
		}
		for _, include := range includes {
			model, err := f.include(dir, include, env, append(outer, path))
			if err != nil {
				return d, err
			}
			d.ConfigFiles = append(d.ConfigFiles, types.ConfigFile{Filename: path, Content: []byte{}, Config: model})
		}
		d.ConfigFiles = append(d.ConfigFiles, types.ConfigFile{Filename: path, Content: content})
	}
	return d, nil
}

func (f *Files) includesOf(path string, env types.Mapping) (includes []types.IncludeConfig, err error) {
	var list []any
	for _, h := range f.heads(path) {
		for _, entry := range h.Include {
			if _, short := entry.(string); short {
				entry = map[string]any{"path": entry}
			}
			list = append(list, entry)
		}
	}
	expanded, err := interpolation.Interpolate(map[string]any{"include": list}, interpolation.Options{LookupValue: env.Resolve})
	if err == nil {
		err = loader.Transform(expanded["include"], &includes)
	}
	return includes, err
}

// include returns the model of an included project, in a form that can be loaded again.
func (f *Files) include(dir string, c types.IncludeConfig, env types.Mapping, outer []string) (map[string]any, error) {
	if f.includes++; f.includes > maxIncludes {
		return nil, fmt.Errorf("more than %d projects are included", maxIncludes)
	}
	if len(c.Path) == 0 {
		return nil, errors.New("include needs a path")
	}
	for _, list := range [][]string{c.Path, c.EnvFile} {
		for i, name := range list {
			if strings.Contains(name, "://") || strings.HasPrefix(name, "git@") {
				return nil, fmt.Errorf("include: %s is not downloaded: save it in the project's folder", name)
			}
			list[i] = abs(dir, name)
		}
	}
	dir = abs(dir, cmp.Or(c.ProjectDirectory, filepath.Dir(c.Path[0])))
	env, err := f.variables(dir, c.EnvFile, env)
	if err != nil {
		return nil, err
	}
	details, err := f.details(dir, c.Path, env, outer)
	if err != nil {
		return nil, err
	}
	model, err := loader.LoadModelWithContext(context.Background(), details, f.options(details, func(o *loader.Options) { o.SkipNormalization = true })...)
	if err != nil {
		return nil, err
	}
	delete(model, "name")
	delete(model, "include")
	configs, _ := model["configs"].(map[string]any)
	for _, config := range configs {
		if m, ok := config.(map[string]any); ok && m["content"] != nil {
			delete(m, "environment") // it has become the content
		}
	}
	return mapStrings(model, func(s string) string { return strings.ReplaceAll(s, "$", "$$") }).(map[string]any), nil
}
