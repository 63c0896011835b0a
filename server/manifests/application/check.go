package application

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/files/paths"
	"skiff/internal/kube/grant"
	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/manifests/fileset"
)

// Check returns a *compose.Refusal if a version would take what belongs to something else. before describes the version
// that it replaces, and may be nil. others are the files of all other applications.
func (c *Converter) Check(ctx context.Context, app *Converted, before *fileset.App, others []*fileset.File) error {
	for _, other := range others {
		if other.App.Namespace == app.Namespace {
			return Refuse("%s has the project name %s too: choose another one with `name:` in the Compose file", fileset.Title(other.Name), app.Namespace)
		}
		if path := firstWritable(other.App, app.sources); path != "" && other.App.Node == c.Server {
			return Refuse("the containers of %s could change %s, and so control the cluster: move it, or add :ro to their mount", fileset.Title(other.Name), path)
		}
		if path := firstWritable(&app.App, pathsOf(other.App, slices.Concat(compose.FileNames(), []string{".env"}, other.App.Inputs))); path != "" && other.App.Node == app.Node {
			return Refuse("its containers could change %s, which %s is made from, and so control the cluster: add :ro, or mount another directory", path, fileset.Title(other.Name))
		}
		for _, p := range app.Ports {
			if other.App.Node == app.Node && slices.ContainsFunc(other.App.Ports, func(o compose.Port) bool { return collides(p, o.Protocol, o.Port, o.HostIP) }) {
				return taken(p, fileset.Title(other.Name))
			}
		}
	}
	if err := c.checkNamespace(ctx, app); err != nil {
		return err
	}
	added := slices.DeleteFunc(slices.Clone(app.Ports), func(p compose.Port) bool {
		return before != nil && before.Node == app.Node && slices.ContainsFunc(before.Ports, func(o compose.Port) bool { return o.Port == p.Port && o.Protocol == p.Protocol })
	})
	own := []string{app.Namespace}
	if before != nil {
		own = append(own, before.Namespace)
	}
	return c.checkPorts(ctx, added, app.Node, own, func(string) bool { return true })
}

// Displaced returns the volumes that a version gives up while it gets new ones, as after a volume, a service or the
// project was renamed.
func (c *Converter) Displaced(ctx context.Context, app, before *fileset.App) ([]string, error) {
	used := slices.AppendSeq(slices.Clone(app.Volumes), maps.Keys(app.Anonymous))
	for _, claim := range without(app.Volumes, before.Volumes) {
		namespace, name, _ := strings.Cut(claim, "/")
		if _, err := c.Client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{}); err != nil {
			return without(slices.Concat(before.Displaced, before.Volumes, renamed(app, before)), used), ignoreNotFound(err)
		}
	}
	return without(slices.Concat(before.Displaced, renamed(app, before)), used), nil
}

// renamed returns the directories of the services that have given way to a new one with the same image, in any version.
func renamed(app, before *fileset.App) (dirs []string) {
	repository := func(image string) string {
		name, _, _ := strings.Cut(strings.ReplaceAll(path.Base(image), "@", ":"), ":")
		return name
	}
	added := map[string]bool{}
	for dir, image := range app.Anonymous {
		if before.Anonymous[dir] == "" && !slices.Contains(before.Displaced, dir) {
			added[repository(image)] = true
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(before.Anonymous)) {
		if app.Anonymous[dir] == "" && added[repository(before.Anonymous[dir])] {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(others, s) })
}

// firstWritable returns the first of some files that the containers of an application can change, "" if there is none.
func firstWritable(app *fileset.App, files []string) string {
	if i := slices.IndexFunc(files, func(file string) bool { return CanChange(app, file) }); i >= 0 {
		return files[i]
	}
	return ""
}

// CanChange reports whether the containers of an application on this box can change a file, or a link on the way to it.
func CanChange(app *fileset.App, file string) bool {
	dirs := pathsOf(app, app.Writable)
	can := Covers(dirs, file)
	target, err := paths.Follow(file, func(link string) error {
		can = can || Covers(dirs, filepath.Dir(link))
		return nil
	})
	return can || err == nil && Covers(dirs, target)
}

func pathsOf(app *fileset.App, names []string) (all []string) {
	for _, name := range names {
		all = append(all, Dir{Path: app.Dir}.join(name))
	}
	return all
}

func (c *Converter) checkNamespace(ctx context.Context, app *Converted) error {
	const rename = "choose another project name with `name:` in the Compose file"
	if app.Namespace == metav1.NamespaceDefault || strings.HasPrefix(app.Namespace, "kube-") {
		return Refuse("the project would be the namespace %s, which belongs to Kubernetes: %s", app.Namespace, rename)
	}
	ns, err := c.Client.CoreV1().Namespaces().Get(ctx, app.Namespace, metav1.GetOptions{})
	if err != nil {
		return ignoreNotFound(err)
	}
	if ns.Labels[compose.NamespaceLabel] == "" {
		return Refuse("the namespace %s exists, and is not this application's: %s, or share it with `skiff kubectl label namespace %[1]s %[3]s=true`", app.Namespace, rename, compose.NamespaceLabel)
	}
	return nil
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

func taken(p compose.Port, by string) error {
	return Refuse("service %s publishes port %d/%s, which is taken by %s: publish another port, or free this one", p.Service, p.Port, strings.ToLower(p.Protocol), by)
}

func collides(p compose.Port, protocol string, number int32, address string) bool {
	all := func(a string) bool { return a == "" || a == "0.0.0.0" || a == "::" }
	return p.Port == number && p.Protocol == protocol && (all(p.HostIP) || all(address) || p.HostIP == address)
}

// checkPorts refuses the first port that something outside of the namespaces own has on a node, or with "" on any. It
// names objects in the namespaces that are visible.
func (c *Converter) checkPorts(ctx context.Context, ports []compose.Port, node string, own []string, visible func(namespace string) bool) error {
	if len(ports) == 0 {
		return nil
	}
	holders, err := c.holders(ctx, node)
	if err != nil {
		return err
	}
	for _, p := range ports {
		i := slices.IndexFunc(holders, func(h holder) bool {
			return !slices.Contains(own, h.namespace) && collides(p, string(h.Protocol), h.HostPort, h.HostIP)
		})
		switch {
		case i >= 0 && holders[i].namespace == ingressconfig.Namespace && holders[i].name == ingressconfig.ServiceName:
			return taken(p, "the ingress proxy, which serves the cluster's Ingresses and routes")
		case i >= 0 && visible(holders[i].namespace):
			return taken(p, fmt.Sprintf("the %s %s/%s", holders[i].kind, holders[i].namespace, holders[i].name))
		case i >= 0:
			return taken(p, "another application")
		case node == "" || node == c.Server:
			if err := c.checkPrograms(ctx, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// holder is an object that has a port of a node.
type holder struct {
	kind, namespace, name string
	corev1.ContainerPort
}

func (c *Converter) holders(ctx context.Context, node string) (all []holder, err error) {
	services, err := c.Client.CoreV1().Services("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for i := range services.Items {
		s := &services.Items[i]
		for _, p := range s.Spec.Ports {
			if s.Spec.Type == corev1.ServiceTypeLoadBalancer && grant.BuiltIn(s) == grant.NodeAddressesCondition {
				all = append(all, holder{"Service", s.Namespace, s.Name, corev1.ContainerPort{HostPort: p.Port, Protocol: p.Protocol}})
			}
			all = append(all, holder{"Service", s.Namespace, s.Name, corev1.ContainerPort{HostPort: p.NodePort, Protocol: p.Protocol}})
		}
	}
	for options := (metav1.ListOptions{Limit: 100, FieldSelector: "status.phase!=Succeeded,status.phase!=Failed"}); ; {
		pods, err := c.Client.CoreV1().Pods("").List(ctx, options)
		if err != nil {
			return nil, err
		}
		for i := range pods.Items {
			all = append(all, hostPorts(&pods.Items[i], node)...)
		}
		if options.Continue = pods.Continue; options.Continue == "" {
			return all, nil
		}
	}
}

func hostPorts(pod *corev1.Pod, node string) (all []holder) {
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, p := range container.Ports {
			if p.HostPort != 0 && (node == "" || pod.Spec.NodeName == node) {
				all = append(all, holder{"pod", pod.Namespace, pod.Name, p})
			}
		}
	}
	return all
}

// checkPrograms refuses a port on which a program of this box listens. Like load balancers, it ignores those on other
// addresses than the node's, such as the cluster's DNS and systemd-resolved.
func (c *Converter) checkPrograms(ctx context.Context, p compose.Port) error {
	listeners, err := c.Listeners(p.Protocol)
	if err != nil {
		return err
	}
	for _, at := range listeners {
		if address := at.Addr().Unmap(); collides(p, p.Protocol, int32(at.Port()), address.String()) && (p.HostIP == address.String() || c.isOwn(ctx, address)) {
			return taken(p, "a program on "+c.Server)
		}
	}
	return nil
}

func (c *Converter) isOwn(ctx context.Context, a netip.Addr) bool {
	if a.IsUnspecified() || a == netip.IPv6Loopback() || a.String() == "127.0.0.1" {
		return true
	}
	node, err := c.Client.CoreV1().Nodes().Get(ctx, c.Server, metav1.GetOptions{})
	return err == nil && slices.ContainsFunc(node.Status.Addresses, func(own corev1.NodeAddress) bool { return own.Address == a.String() })
}
