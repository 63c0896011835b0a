package openapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	openapiv2 "github.com/google/gnostic-models/openapiv2"
	"google.golang.org/protobuf/proto"
)

// members are the members of a JSON object.
type members = map[string]any

// The sections of a v2 document that are merged. In v3, the definitions are called schemas.
const (
	sectionPaths       = "paths"
	sectionDefinitions = "definitions"
	sectionParameters  = "parameters"
)

var sections = []string{sectionPaths, sectionDefinitions, sectionParameters}

// source returns what a definition or a server contributes to a section. Documents are written one
// source at a time: those of a thousand definitions would take hundreds of megabytes.
type source func(section string) (members, error)

// writeSection writes a JSON object with a section of all sources. If several have a member with the
// same name, the first one counts.
func writeSection(w io.Writer, section string, sources []source) error {
	out, seen := json.NewEncoder(w), map[string]bool{}
	fmt.Fprint(w, "{")
	for _, read := range sources {
		all, err := read(section)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if seen[name] {
				continue
			}
			if len(seen) > 0 {
				fmt.Fprint(w, ",")
			}
			seen[name] = true
			_ = out.Encode(name) // cannot fail for a string
			fmt.Fprint(w, ":")
			if err := out.Encode(all[name]); err != nil {
				return fmt.Errorf("encode %s: %w", name, err)
			}
		}
	}
	fmt.Fprint(w, "}")
	return nil
}

// customSource returns the source for a definition without schemas. version is "" for all versions.
func customSource(ctx context.Context, from Definitions, def *definition, version string, d dialect, shared *shared) source {
	return func(section string) (members, error) {
		resources := servedVersions(def)
		if section == sectionDefinitions {
			whole, err := from.Load(ctx, def.Name)
			if err != nil {
				return nil, fmt.Errorf("read the custom resource definition %s: %w", def.Name, err)
			}
			if whole != nil { // if it has changed in the meantime, the paths still refer to the old names
				resources = append(resources, servedVersions(whole)...)
			}
		}
		all := members{}
		for _, r := range resources {
			switch {
			case version != "" && r.kind.Version != version:
			case section == sectionPaths:
				maps.Copy(all, r.paths(d, shared))
			case section == sectionDefinitions:
				maps.Copy(all, r.schemas(d))
			}
		}
		return all, nil
	}
}

// writeV3 writes the v3 document for one version of the definitions, which have the same group.
func writeV3(ctx context.Context, w io.Writer, from Definitions, definitions []*definition, version string) error {
	shared, err := loadShared()
	if err != nil {
		return err
	}
	sources := []source{func(string) (members, error) { return shared.schemas, nil }}
	for _, def := range definitions {
		sources = append(sources, customSource(ctx, from, def, version, v3, shared))
	}
	fmt.Fprint(w, `{"openapi":"3.0.0","info":{"title":"Kubernetes CRD Swagger","version":"v0.1.0"},"paths":`)
	if err := writeSection(w, sectionPaths, sources[1:]); err != nil {
		return err
	}
	fmt.Fprint(w, `,"components":{"schemas":`)
	if err := writeSection(w, sectionDefinitions, sources); err != nil {
		return err
	}
	fmt.Fprint(w, "}}")
	return nil
}

// documentV2 is a v2 document whose members are not decoded.
type documentV2 struct {
	Info                           json.RawMessage
	Paths, Definitions, Parameters map[string]json.RawMessage
}

// section implements source.
func (d *documentV2) section(name string) (members, error) {
	all := members{}
	for key, value := range map[string]map[string]json.RawMessage{sectionPaths: d.Paths, sectionDefinitions: d.Definitions, sectionParameters: d.Parameters}[name] {
		all[key] = value
	}
	return all, nil
}

// mergedV2 is the v2 document of the whole API.
type mergedV2 struct {
	Config
	definitions []*definition
	remotes     []Remote
}

// readV2 returns an embedded v2 document.
func readV2(name string) (doc *documentV2, err error) {
	data, err := Read(name)
	if err == nil {
		err = json.Unmarshal(data, &doc)
	}
	return doc, err
}

// open returns the embedded document, and the sources that are added to it.
func (m *mergedV2) open(ctx context.Context) (builtin *documentV2, others []source, err error) {
	if builtin, err = readV2("v2.json"); err != nil {
		return nil, nil, err
	}
	for _, path := range m.Builtin.beta {
		beta, err := readV2(V2Name(path))
		if err != nil {
			return nil, nil, err
		}
		others = append(others, beta.section)
	}
	shared, err := loadShared()
	if err != nil {
		return nil, nil, err
	}
	for _, def := range m.definitions {
		others = append(others, customSource(ctx, m.Definitions, def, "", v2, shared))
	}
	for _, r := range m.remotes {
		others = append(others, r.V2.section)
	}
	return builtin, others, nil
}

func (m *mergedV2) writeJSON(ctx context.Context, w io.Writer) error {
	builtin, others, err := m.open(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, `{"swagger":"2.0","info":%s`, builtin.Info)
	for _, section := range sections {
		fmt.Fprintf(w, ",%q:", section)
		if err := writeSection(w, section, append([]source{builtin.section}, others...)); err != nil {
			return err
		}
	}
	fmt.Fprint(w, "}")
	return nil
}

// writeProtobuf writes a message for each source. Protobuf's readers merge consecutive messages.
func (m *mergedV2) writeProtobuf(ctx context.Context, w io.Writer) error {
	builtin, others, err := m.open(ctx)
	if err != nil {
		return err
	}
	data, err := Read("v2.pb")
	if err != nil {
		return err
	}
	_, _ = w.Write(data) // see compress
	seen := map[[2]string]bool{}
	if _, err := unseen(builtin.section, seen); err != nil {
		return err
	}
	for _, read := range others {
		part, err := unseen(read, seen)
		if err != nil {
			return err
		}
		doc, err := parseV2(part)
		if err == nil {
			doc.Swagger, doc.Info = "", nil
			data, err = proto.Marshal(doc)
		}
		if err != nil { // for example, control characters in a description
			m.Logger.Warn("leaving schemas out of OpenAPI v2 in protobuf", "schemas", slices.Sorted(maps.Keys(part[sectionDefinitions].(members))), "err", err)
			continue
		}
		_, _ = w.Write(data) // see compress
	}
	return nil
}

// unseen returns the sections of a source without the members in seen, and adds the others to seen.
func unseen(read source, seen map[[2]string]bool) (members, error) {
	part := members{}
	for _, section := range sections {
		all, err := read(section)
		if err != nil {
			return nil, err
		}
		for name := range all {
			if seen[[2]string{section, name}] {
				delete(all, name)
			}
			seen[[2]string{section, name}] = true
		}
		part[section] = all
	}
	return part, nil
}

// parseV2 converts the sections of a v2 document to the types of protobuf.
func parseV2(sections members) (*openapiv2.Document, error) {
	doc := members{"swagger": "2.0", "info": members{"title": "", "version": ""}}
	maps.Copy(doc, sections)
	data, err := json.Marshal(doc)
	if err != nil {
		return nil, err
	}
	return openapiv2.ParseDocument(data)
}
