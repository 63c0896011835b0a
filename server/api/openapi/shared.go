package openapi

import (
	"encoding/json"
	"fmt"
	"strings"
)

// shared has the parameters and schemas that custom resources have in common with built-in ones.
type shared struct {
	// options are the names of the query parameters, by action.
	options map[string][]string
	// parameters and schemas are in OpenAPI v3, by name.
	parameters, schemas members
}

// loadShared reads them from the document of Deployments, which have all actions and subresources.
func loadShared() (*shared, error) {
	const collection = "/apis/apps/v1/namespaces/{namespace}/deployments"
	type operation struct {
		Action     string `json:"x-kubernetes-action"`
		Parameters []members
	}
	var doc struct {
		Paths map[string]struct {
			Get, Post, Put, Patch, Delete operation
			Parameters                    []members
		}
		Components struct{ Schemas map[string]json.RawMessage }
	}
	data, err := Read(V3Name("apis/apps/v1"))
	if err == nil {
		err = json.Unmarshal(data, &doc)
	}
	if err != nil {
		return nil, fmt.Errorf("read the OpenAPI document of Deployments: %w", err)
	}
	s := &shared{options: map[string][]string{}, parameters: members{}, schemas: members{}}
	for _, path := range []string{collection, collection + "/{name}"} {
		item := doc.Paths[path]
		for _, o := range []operation{item.Get, item.Post, item.Put, item.Patch, item.Delete, {Parameters: item.Parameters}} {
			for _, p := range o.Parameters {
				name := fmt.Sprint(p["name"])
				s.options[o.Action], s.parameters[name] = append(s.options[o.Action], name), p
			}
		}
	}
	for name, schema := range doc.Components.Schemas {
		if strings.HasPrefix(name, metaV1) || strings.HasPrefix(name, "io.k8s.api.autoscaling.v1.") {
			s.schemas[name] = schema
		}
	}
	return s, nil
}

// parameter returns a Parameter Object. In v2, it refers to one of the embedded document.
func (s *shared) parameter(d dialect, name string) any {
	switch {
	case d == v3:
		return s.parameters[name]
	case name == "name" || name == "namespace":
		name = "path-" + name
	}
	return members{"$ref": "#/parameters/" + name}
}
