package manifests

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/utils/clock"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/informers"
	"skiff/internal/programs/compose/composetest"
	"skiff/server/admission"
	"skiff/server/admission/lifecycle"
	"skiff/server/api"
	"skiff/server/controllers/reconcile/controllertest"
	"skiff/server/extensions/crd/crdtest"
	"skiff/server/manifests/fileset"
	"skiff/server/manifests/folder"
	"skiff/server/registry"
	"skiff/server/registry/builtin"
	"skiff/server/registry/core"
	"skiff/store"
	"skiff/store/storetest"
)

// TestScripts runs each testdata/*.txtar against the real API server, in virtual time. A script is
// the comment of the archive, with one command per line:
//
//	on SERVER                choose the server that the next commands are for; at first, box
//	put NAME [FROM]          write a file from the archive to its folder manifests
//	remove NAME, rename NAME NAME, link TARGET NAME, mkdir NAME, grow NAME
//	sh COMMAND               run a shell command in its data directory
//	open NAME, close         keep a file open for writing
//	start, stop              run the server; each stop is followed by an election
//	backup, restore          save the stored files and records, and set them back; no server may run
//	settle                   do to the folders what a restore does
//	cluster ID               give the cluster another identifier, and forget its files
//	fail NAME                let the next write about a file fail
//	leave                    remove the server from the cluster
//	unstore NAME             skiff manifest remove
//	reapply                  skiff manifest apply
//	confirm NAME             skiff manifest apply NAME
//	conversions N            check how often the converter has run since the last time
//	list FILE                compare the result of skiff manifest list
//	create|patch|annotate|delete RESOURCE [NS/]NAME [JSON]    act as another client
//	own RESOURCE NS/NAME RESOURCE NAME    make the second object the controller of the first
//	serve KIND               serve a custom kind of example.com/v1 from now on
//	sleep DURATION           advance virtual time; 3s is enough for everything except retries and removals
//	quiet DURATION           like sleep, but fail if anything is written or logged
//	expect FILE RESOURCE PATH...    compare a table of the resource's objects
//	log FILE                 compare the log since the last time
//
// The flag -update rewrites the files of expect, list and log.
func TestScripts(t *testing.T) {
	converter := composetest.Program(t)
	controllertest.Each(t, "testdata", func(t *testing.T, ar *txtar.Archive) {
		synctest.Test(t, func(t *testing.T) { runScript(t, ar, converter) })
	})
}

// script is a test with the data directories of servers, an API server and the controller.
type script struct {
	*Cluster
	t     *testing.T
	ar    *txtar.Archive
	root  string
	store store.Store
	api   *api.Server
	open  *os.File

	logged syncBuffer
	log    *slog.Logger
	// server is the chosen one, and left one that is no member.
	server, left, cluster string
	// running has a function for each server that stops it, and stopLeader stops the controller.
	running    map[string]func()
	stopLeader func()
	changed    atomic.Pointer[chan struct{}]
	backup     []store.Item
	failing    failingStore

	folders     map[string]*folder.Folder
	converter   string
	conversions atomic.Int32
}

// syncBuffer is a buffer that is safe for concurrent use.
type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *syncBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.b.String()
	b.b.Reset()
	return s
}

func newScript(t *testing.T, ar *txtar.Archive) *script {
	s := &script{t: t, ar: ar, root: t.TempDir(), store: storetest.NewMemory(t), running: map[string]func(){}, folders: map[string]*folder.Folder{}}
	s.failing.Store = s.store
	s.Cluster = &Cluster{Set: fileset.Set{Store: &s.failing}, IsServer: func(name string) bool { return name != s.left }, Sync: func(context.Context) error { return nil }}
	s.log = slog.New(slog.NewTextHandler(&s.logged, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return slog.String(a.Key, strings.ReplaceAll(a.Value.String(), s.root, ""))
	}}))
	s.changed.Store(new(make(chan struct{})))
	if err := s.choose("box"); err != nil {
		t.Fatal(err)
	}
	cfg := apiclient.InProcess(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.api.ServeHTTP(w, r) }),
		&user.DefaultInfo{Name: "test", Groups: []string{"system:masters"}})
	s.Client, s.Dynamic, s.Metadata = kubernetes.NewForConfigOrDie(cfg), dynamic.NewForConfigOrDie(cfg), metadata.NewForConfigOrDie(cfg)
	namespaces := informers.New(s.Client, informers.Options{}).Namespaces().Lister() // never started, so that admission asks the API server
	s.api, _ = crdtest.NewServer(t, api.Config{
		Store:     &s.failing,
		Resources: builtin.Resources(builtin.Deps{Core: core.Deps{ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}}}),
		Admission: admission.Chain{lifecycle.New(namespaces, func(ctx context.Context, name string) (*corev1.Namespace, error) {
			return s.Client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
		}, clock.RealClock{})},
	})
	for _, ns := range []string{"default", "kube-system"} {
		if _, err := s.Client.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{Name: ns}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func runScript(t *testing.T, ar *txtar.Archive, converter string) {
	s := newScript(t, ar)
	s.converter = converter
	defer s.stopAll()
	for n, line := range strings.Split(string(ar.Comment), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		cmd, rest, _ := strings.Cut(line, " ")
		if err := s.command(cmd, rest, strings.Fields(rest)); err != nil {
			t.Fatalf("line %d: %s: %v\nlog:\n%s", n+1, line, err, s.logged.take())
		}
		s.wake()
		synctest.Wait()
	}
}

func (s *script) command(cmd, rest string, args []string) error {
	path := func(i int) string { return s.path("manifests", args[i]) }
	switch cmd {
	case "put":
		data, err := s.file(args[len(args)-1])
		if err != nil {
			return err
		}
		return errors.Join(os.MkdirAll(filepath.Dir(path(0)), 0o700), os.WriteFile(path(0), data, 0o600))
	case "remove":
		return os.Remove(path(0))
	case "rename":
		return os.Rename(path(0), path(1))
	case "link":
		return os.Symlink(args[0], path(1))
	case "mkdir":
		return os.Mkdir(path(0), 0o700)
	case "grow":
		return os.Truncate(path(0), folder.MaxFile+1)
	case "open":
		var err error
		s.open, err = os.OpenFile(path(0), os.O_WRONLY, 0)
		return err
	case "close":
		return s.open.Close()
	case "create", "patch", "annotate", "delete":
		return s.another(cmd, args[0], args[1], strings.Join(args[2:], " "))
	case "own":
		return s.own(args[0], args[1], args[2], args[3])
	case "serve":
		return s.api.Install(customKind(args[0]))
	case "sleep", "quiet":
		return s.sleep(cmd, args[0])
	case "expect":
		got, err := s.table(args[1], args[2:])
		if err != nil {
			return err
		}
		return controllertest.Compare(s.ar, args[0], got)
	case "log":
		return controllertest.Compare(s.ar, args[0], s.logged.take())
	default:
		return s.serverCommand(cmd, rest)
	}
}

func (s *script) sleep(cmd, duration string) error {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return err
	}
	synctest.Wait()
	before := s.store.Revision()
	synctest.Sleep(d)
	if cmd == "sleep" {
		return nil
	}
	if n := s.store.Revision() - before; n > 0 {
		return fmt.Errorf("%d writes", n)
	}
	if text := s.logged.take(); text != "" {
		return fmt.Errorf("logged:\n%s", text)
	}
	return nil
}

// another executes a request as another client.
func (s *script) another(verb, plural, key, data string) error {
	r, err := s.resource(plural)
	if err != nil {
		return err
	}
	objects, name := dynamic.ResourceInterface(s.Dynamic.Resource(r)), key
	if ns, n, ok := strings.Cut(key, "/"); ok {
		objects, name = s.Dynamic.Resource(r).Namespace(ns), n
	}
	ctx := s.t.Context()
	switch verb {
	case "create":
		o := &unstructured.Unstructured{}
		if err := o.UnmarshalJSON([]byte(data)); err != nil {
			return err
		}
		o.SetName(name)
		_, err = objects.Create(ctx, o, metav1.CreateOptions{})
	case "patch":
		_, err = objects.Patch(ctx, name, types.MergePatchType, []byte(data), metav1.PatchOptions{})
	case "annotate":
		_, err = objects.Patch(ctx, name, types.MergePatchType, []byte(`{"metadata":{"annotations":`+data+`}}`), metav1.PatchOptions{})
	case "delete":
		err = objects.Delete(ctx, name, metav1.DeleteOptions{})
	}
	return err
}

func (s *script) own(plural, key, ownerPlural, ownerName string) error {
	r, err := s.resource(ownerPlural)
	if err != nil {
		return err
	}
	namespace, _, _ := strings.Cut(key, "/")
	owner, err := s.Dynamic.Resource(r).Namespace(namespace).Get(s.t.Context(), ownerName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	return s.another("patch", plural, key, fmt.Sprintf(`{"metadata":{"ownerReferences":[{"apiVersion":%q,"kind":%q,"name":%q,"uid":%q,"controller":true}]}}`,
		owner.GetAPIVersion(), owner.GetKind(), ownerName, owner.GetUID()))
}

func (s *script) resource(plural string) (schema.GroupVersionResource, error) {
	_, lists, err := s.Client.Discovery().ServerGroupsAndResources()
	if err != nil {
		return schema.GroupVersionResource{}, err
	}
	slices.SortFunc(lists, func(a, b *metav1.APIResourceList) int { return strings.Compare(a.GroupVersion, b.GroupVersion) })
	slices.Reverse(lists) // "v1" before "events.k8s.io/v1"
	for _, l := range lists {
		for _, r := range l.APIResources {
			if r.Name == plural {
				gv, err := schema.ParseGroupVersion(l.GroupVersion)
				return gv.WithResource(plural), err
			}
		}
	}
	return schema.GroupVersionResource{}, fmt.Errorf("no resource %s", plural)
}

func (s *script) table(plural string, paths []string) (string, error) {
	r, err := s.resource(plural)
	if err != nil {
		return "", err
	}
	list, err := s.Dynamic.Resource(r).List(s.t.Context(), metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	var objects []*unstructured.Unstructured
	for i := range list.Items {
		objects = append(objects, &list.Items[i])
	}
	return controllertest.Table(objects, paths), nil
}

func (s *script) file(name string) ([]byte, error) {
	i := slices.IndexFunc(s.ar.Files, func(f txtar.File) bool { return f.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("no file %s", name)
	}
	return s.ar.Files[i].Data, nil
}

// customKind returns a kind that client-go does not know, like one from a custom resource
// definition. Its objects have the structure of ConfigMaps.
func customKind(kind string) *registry.Resource {
	return &registry.Resource{
		Group: "example.com", Plural: strings.ToLower(kind) + "s", Singular: strings.ToLower(kind), Kind: kind, Namespaced: true,
		Versions: []registry.Version{{Name: "v1", New: registry.New[corev1.ConfigMap](), NewList: registry.New[corev1.ConfigMapList]()}},
		Strategy: registry.Strategy{AllowUnconditionalUpdate: true},
	}
}
