package configfile

import (
	"errors"
	"fmt"
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
)

// CheckKubeconfig returns the first mistake in the current context of a kubeconfig that describes a
// webhook. client-go ignores some of them: it would call the webhook without credentials if its
// user is misspelled.
func CheckKubeconfig(path string) error {
	text, err := Read(path)
	if err != nil {
		return err
	}
	var found metav1.TypeMeta
	if err := decodeKind(text, &found); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if found.Kind != "" && found.Kind != "Config" {
		return fmt.Errorf("%s: expected a kubeconfig (kind Config), got kind %s", path, found.Kind)
	}
	cfg, err := clientcmd.Load(text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if cfg.CurrentContext == "" {
		return fmt.Errorf("%s: current-context is missing", path)
	}
	c := cfg.Contexts[cfg.CurrentContext]
	if c == nil {
		return fmt.Errorf("%s: current-context: there is no context %q", path, cfg.CurrentContext)
	}
	if c.AuthInfo != "" && cfg.AuthInfos[c.AuthInfo] == nil {
		return fmt.Errorf("%s: context %s: there is no user %q", path, cfg.CurrentContext, c.AuthInfo)
	}
	cluster := cfg.Clusters[c.Cluster]
	if cluster == nil {
		return fmt.Errorf("%s: context %s: there is no cluster %q", path, cfg.CurrentContext, c.Cluster)
	}
	if err := checkServer(cluster.Server); err != nil {
		return fmt.Errorf("%s: cluster %s: server: %w", path, c.Cluster, err)
	}
	return nil
}

func checkServer(server string) error {
	if server == "" {
		return errors.New("it is missing")
	}
	if u, err := url.Parse(server); err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
		return fmt.Errorf("invalid URL %q, expected https://HOST/PATH", server)
	}
	return nil
}
