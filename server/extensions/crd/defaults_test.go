package crd

import (
	"net/http"
	"strings"
	"testing"
)

var asApply = []string{"Content-Type", "application/apply-patch+yaml"}

func TestScaleSetsNoDefaults(t *testing.T) {
	s := newServer(t)
	s.define(`versions: [{name: v1, served: true, storage: true,
		subresources: {scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}},
		schema: {openAPIV3Schema: {type: object, properties: {spec: {
			type: object, required: [color], properties: {size: {type: integer}, color: {type: string, default: red}}}}}}}]`)
	s.must("POST", widgets("v1"), widget("v1", "a", ""))
	code, body := s.do("PATCH", widgets("v1")+"/a/scale", `{spec: {replicas: 1}}`)
	if code != http.StatusUnprocessableEntity || !strings.Contains(body, "spec.color: Required value") {
		t.Errorf("got %d %s", code, body)
	}
}

// Objects that are stored in v1 do not get the defaults of v2 when they are read.
func TestApplyOnlySetsDefaultsWithChanges(t *testing.T) {
	s := newServer(t)
	s.define(`versions: [{name: v1, served: true, storage: true, schema: ` + anything + `},
		{name: v2, served: true, storage: false, schema: {openAPIV3Schema: {
			type: object, properties: {size: {type: integer}, color: {type: string, default: red}}}}}]`)
	s.must("POST", widgets("v1"), widget("v1", "a", "size: 1"))
	for _, step := range []struct {
		fields string
		color  any
	}{{"size: 1", nil}, {"size: 2", "red"}} {
		obj := s.must("PATCH", widgets("v2")+"/a?fieldManager=m&force=true", widget("v2", "a", step.fields), asApply...)
		if obj["color"] != step.color {
			t.Errorf("%s: got color %v, want %v", step.fields, obj["color"], step.color)
		}
	}
}
