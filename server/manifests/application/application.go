// Package application turns a folder with a Compose file into what the cluster stores and applies
// (docs/internals/adr/0085-compose-applications.md), and checks pasted Compose files for the dashboard.
//
//	Dir ─► Converter.Convert ─► Converted ─► Converter.Check ─► one file of the set: a Bundle
//
// Only the server that sees a change converts. The leader applies the objects in the Bundle, so neither an election nor
// an upgrade changes them.
package application

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"path"
	"path/filepath"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/volumeapi"
	"skiff/server/manifests/fileset"
)

// maxWarnings limits those that are stored.
const maxWarnings = 50

// Converter converts and checks applications. It is safe for concurrent use.
type Converter struct {
	// Run is compose.Run with the program.
	Run func(context.Context, compose.Request, compose.Reader) (*compose.Result, error)
	// Client is an administrator. It only reads.
	Client          kubernetes.Interface
	Server, DataDir string
	// IsServer reports whether a name is that of a server of the cluster, even if it is down.
	IsServer func(name string) bool
	// Listeners returns where the programs of this box listen with TCP, UDP or SCTP.
	Listeners func(protocol string) ([]netip.AddrPort, error)
}

// Source is an application's folder on this server.
type Source struct {
	Dir
	// Name is the path of the folder in the data directory.
	Name string
	// Stored describes the cluster's version, nil if there is none.
	Stored *fileset.App
	// Scanned are the other directories that manifests or applications are read from, without links.
	Scanned []string
}

// Bundle is the content of an application's file in the set.
type Bundle struct {
	// Files are the inputs that exist.
	Files map[string][]byte `json:"files"`
	// Objects are a stream of JSON values.
	Objects string `json:"objects"`
}

// Decode returns the Bundle in the content of a file.
func Decode(content []byte) (b Bundle, err error) {
	err = json.Unmarshal(content, &b)
	return b, err
}

// Converted is a version of an application.
type Converted struct {
	fileset.App
	Bundle
	// Sum is the Dir.Sum of the inputs.
	Sum string
	// sources are the paths of the inputs on this server, also of those that do not exist.
	sources []string
}

// Refuse returns an error that is the fault of the input.
func Refuse(format string, args ...any) error {
	return &compose.Refusal{Reasons: []string{fmt.Sprintf(format, args...)}}
}

// Convert converts a folder. After an error, the result still has the inputs that were tried, and their sum.
func (c *Converter) Convert(ctx context.Context, s Source) (*Converted, error) {
	node := c.Server
	if s.Stored != nil && c.IsServer(s.Stored.Node) {
		node = s.Stored.Node
	}
	app, err := c.convertFor(ctx, s, node)
	if err != nil || len(app.Folders) == 0 {
		return app, err
	}
	// The data outlives the application, and stays where it is.
	pv, err := c.Client.CoreV1().PersistentVolumes().Get(ctx, volumeName(app.Namespace, claimFor(app.Folders[0])), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return app, nil
	} else if err != nil {
		return app, err
	}
	switch home, folder := volumeapi.HostnameOf(pv), volumeapi.FolderOf(pv); {
	case home != c.Server && app.Folders[0] == "." && folder != s.Name:
		return app, Refuse("the project %s has its data in %s on %s: rename the folder there, or give this one another project name with `name:`", app.Namespace, folder, home)
	case home != node:
		return c.convertFor(ctx, s, home)
	}
	return app, nil
}

// conversion is a run of the converter for the node that has the data.
type conversion struct {
	*Converter
	Source
	*Converted
	// read has the inputs by name.
	read map[string]input
}

func (c *Converter) convertFor(ctx context.Context, s Source, node string) (*Converted, error) {
	// The project is named after the folder, not after the target of a link.
	app := &Converted{Node: node, Dir: filepath.Join(filepath.Dir(s.Path), path.Base(s.Name))}
	if node != c.Server && s.Stored != nil {
		app.Dir = filepath.Join(filepath.Dir(s.Stored.Dir), path.Base(s.Name))
	}
	v := &conversion{c, s, app, s.readAll(nil)}
	request := compose.Request{Dir: app.App.Dir, Node: node, Environment: map[string]string{"HOME": "/root", "PWD": app.App.Dir}}
	result, err := c.Run(ctx, request, v.readFile)
	slices.Sort(app.Inputs)
	if app.Sum = sumOf(v.read); err != nil {
		return app, err
	}
	return app, v.finish(result)
}

// nameOf returns the Dir.Name of a path that the converter uses.
func (v *conversion) nameOf(path string) string {
	return v.Source.Dir.Name(Dir{Path: v.App.Dir}.Name(path))
}

func (v *conversion) readFile(path string) ([]byte, error) {
	name := v.nameOf(path)
	in, ok := v.read[name]
	if !ok {
		in = v.Source.Dir.read(name)
		v.read[name], v.Inputs = in, append(v.Inputs, name)
	}
	return in.content, in.err
}

func (v *conversion) finish(result *compose.Result) error {
	v.Namespace, v.Ports, v.Warnings = result.Namespace, result.Ports, result.Warnings
	for _, volume := range result.Volumes {
		if volume.Name != "" {
			v.Volumes = append(v.Volumes, v.Namespace+"/"+volume.Claim)
		}
	}
	v.Anonymous = map[string]string{}
	for _, s := range result.Services {
		if s.Claim != "" {
			v.Anonymous[path.Join(v.Namespace, s.Claim, s.Dir)] = s.Image
		}
	}
	objects, err := objectsOf(result)
	if err != nil {
		return err
	}
	if objects, err = v.mountFolders(objects, result.Binds); err != nil {
		return err
	}
	var text bytes.Buffer
	for _, o := range objects {
		if o.GetKind() == "Namespace" && o.GetName() == v.Namespace {
			err = errors.Join(err, unstructured.SetNestedField(o.Object, "true", "metadata", "labels", compose.NamespaceLabel))
		}
		err = errors.Join(err, json.NewEncoder(&text).Encode(o.Object))
	}
	v.Bundle = Bundle{Files: map[string][]byte{}, Objects: text.String()}
	for _, name := range slices.Sorted(maps.Keys(v.read)) {
		in := v.read[name]
		v.sources = append(v.sources, v.Source.Dir.join(name))
		if in.err == nil {
			v.Files[name] = in.content
		}
		v.Exposed = v.Exposed || Covers(v.Writable, name) || in.target != "" && Covers(v.Writable, in.target)
	}
	v.Warnings = v.Warnings[:min(len(v.Warnings), maxWarnings)]
	return err
}

func objectsOf(result *compose.Result) (objects []*unstructured.Unstructured, err error) {
	for decoder := utilyaml.NewYAMLToJSONDecoder(strings.NewReader(result.YAML)); ; {
		var text json.RawMessage
		if err := decoder.Decode(&text); errors.Is(err, io.EOF) {
			return objects, nil
		} else if err != nil {
			return nil, fmt.Errorf("read the converted objects: %w", err)
		}
		if len(text) == 0 || string(text) == "null" { // only comments
			continue
		}
		o := &unstructured.Unstructured{}
		if err := o.UnmarshalJSON(text); err != nil {
			return nil, fmt.Errorf("read the converted objects: %w", err)
		}
		objects = append(objects, o)
		if err := encodeStrings(o); err != nil {
			return nil, err
		}
	}
}

// encodeStrings turns the stringData of a Secret into data. Otherwise, a key that is removed would stay in the cluster.
func encodeStrings(o *unstructured.Unstructured) error {
	texts, _, err := unstructured.NestedStringMap(o.Object, "stringData")
	for key, text := range texts {
		err = errors.Join(err, unstructured.SetNestedField(o.Object, base64.StdEncoding.EncodeToString([]byte(text)), "data", key))
	}
	delete(o.Object, "stringData")
	return err
}
