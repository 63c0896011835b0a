package manifests

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/server/controllers/reconcile"
	"skiff/server/manifests/fileset"
)

// Earlier versions kept the files on the servers, and a ConfigMap in kube-system for each, with these keys.
// A server of such a version makes them again when it leads during an upgrade.
const (
	legacySelector                    = "skiff/record=manifest"
	keyFile, keyServer, keyObjectList = "file", "server", "objects"
)

// legacyRecords returns these ConfigMaps by the name of the file in the set.
func legacyRecords(ctx context.Context, client kubernetes.Interface) (map[string]*corev1.ConfigMap, error) {
	list, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: legacySelector})
	if err != nil {
		return nil, fmt.Errorf("read the records of applied manifests: %w", err)
	}
	all := map[string]*corev1.ConfigMap{}
	for i, c := range list.Items {
		if c.Data[keyFile] != "" {
			all[fileset.Manifests+c.Data[keyFile]] = &list.Items[i]
		}
	}
	return all, nil
}

// AppliedEarlier returns the function for folder.Config.Applied.
func AppliedEarlier(client kubernetes.Interface) func(context.Context) (map[string]string, error) {
	return func(ctx context.Context) (map[string]string, error) {
		all, err := legacyRecords(ctx, client)
		servers := map[string]string{}
		for name, c := range all {
			servers[name] = c.Data[keyServer]
		}
		return servers, err
	}
}

// migrate takes over the records of earlier versions. Each stays until its server has stored the file, because
// it says whose copy is in effect.
func (p *syncState) migrate(ctx context.Context, files fileset.Files) error {
	all, err := legacyRecords(ctx, p.Client)
	for name, c := range all {
		if !files.Get(name).Known() {
			continue
		}
		var objects []identity
		for line := range strings.Lines(c.Data[keyObjectList]) {
			if id, ok := parseIdentity(strings.TrimSpace(line)); ok {
				objects = append(objects, id)
			}
		}
		rec := p.recordOf(c.Data[keyFile])
		if err := rec.save(ctx, p.Set, union(rec.Objects, objects)); err != nil {
			return err
		}
		err := p.Client.CoreV1().ConfigMaps(c.Namespace).Delete(ctx, c.Name, metav1.DeleteOptions{Preconditions: preconditions(c)})
		if reconcile.IgnoreNotFound(err) != nil {
			return fmt.Errorf("delete the ConfigMap %s, which is no longer used: %w", c.Name, err)
		}
	}
	return err
}
