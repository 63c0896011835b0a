package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/files/datadir"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/cluster/join"
	"skiff/server/config"
	"skiff/server/controllers/ingress/certificates"
)

// theftReport is what `skiff certificate replace-all` tells the user.
type theftReport struct {
	kubeconfig, passphrase string
	// backup is the location of the new backup, "" if there is none.
	backup string
	// servers and nodes are those that do not have the new keys.
	servers, nodes []string
	// secrets counts the users' Secrets by namespace.
	secrets map[string]int
	// left are the other credentials that only the user can replace.
	left []string
}

// usersCredentials are the settings that are, or lead to, a credential that Skiff cannot replace, with what to do.
var usersCredentials = map[string]string{
	"datastore-endpoint":                       "the credentials for etcd. With them, the thief can read and change the cluster, so run this command again afterwards",
	"backup-s3-secret-key":                     "the keys for the bucket with the backups",
	"backup-passphrase-file":                   "that passphrase is no longer used. To have your own again, write another one to the file, and restart the servers",
	"encryption-passphrase-file":               "that passphrase, if its file was on the disk",
	"notify":                                   "the tokens and passwords in its URLs",
	"notify-heartbeat":                         "its URL",
	"acme-dns-webhook":                         "the credentials in its URL",
	"acme-email":                               "revoke the earlier certificates of your hosts at the ACME server. They stay valid until they expire",
	"authentication-token-webhook-config-file": "the credentials in that file",
	"authorization-config":                     "the credentials of its webhooks",
	"admission-control-config-file":            "the credentials of its webhooks",
	"audit-webhook-config-file":                "the credentials in that file",
	"image-credential-provider-config":         "the credentials of its providers",
}

// findLeft finds what only the user can replace.
func (t *theft) findLeft(ctx context.Context, r *theftReport) error {
	settings, err := readConfig(t.String(flagConfig))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	var running config.Settings // it may have had flags and variables
	err = errors.Join(err, t.call(ctx, "GET", config.SettingsPath, nil, &running))
	for _, key := range slices.Sorted(maps.Keys(usersCredentials)) {
		inBucket := key == "backup-s3-secret-key" && strings.HasPrefix(running.Flags[flagBackupTo], "s3://")
		if settings[key] != nil || running.Flags[key] != "" || inBucket {
			r.left = append(r.left, key+": "+usersCredentials[key])
		}
	}
	for _, name := range []string{datadir.RegistriesFile, datadir.RegistriesDir, datadir.ManifestsDir, datadir.StaticPodsDir} {
		path := filepath.Join(t.dir, name)
		entries, _ := os.ReadDir(path) // it may be a file, or missing
		if info, err := os.Stat(path); err == nil && (!info.IsDir() || len(entries) > 0) {
			r.left = append(r.left, "the passwords and keys in "+path)
		}
	}
	return errors.Join(err, t.countSecrets(ctx, r))
}

func (t *theft) countSecrets(ctx context.Context, r *theftReport) error {
	client, err := t.client()
	if err != nil {
		return err
	}
	r.secrets = map[string]int{}
	for options := (metav1.ListOptions{Limit: 50}); ; {
		page, err := client.CoreV1().Secrets("").List(ctx, options)
		if err != nil {
			return fmt.Errorf("list the Secrets: %w", err)
		}
		for i := range page.Items {
			s := &page.Items[i]
			own := s.Namespace == metav1.NamespaceSystem && (s.Type == join.SecretType || s.Type == ingressconfig.SecretType || certificates.IsOwn(s))
			if !own && s.Type != corev1.SecretTypeServiceAccountToken {
				r.secrets[s.Namespace]++
			}
		}
		if options.Continue = page.Continue; options.Continue == "" {
			return nil
		}
	}
}

func (r *theftReport) write(w io.Writer) {
	fmt.Fprintf(w, `The CAs, the keys of service account tokens, all join tokens and the keys that Skiff made for Ingresses are replaced.

Backups have a new passphrase. Store it elsewhere, and keep the old one for the older backups:

    %s

`, r.passphrase)
	if r.backup != "" {
		fmt.Fprintf(w, "The Secrets are encrypted with new keys (`skiff secrets key` prints the recovery key), and the first new backup is %s.\n", r.backup)
	}
	fmt.Fprintln(w, "Restoring an older backup brings the stolen keys back: run this command again after that.")
	if len(r.servers) > 0 {
		fmt.Fprintf(w, "\nThese servers do not have all new keys: %s. If you do not recognize one, remove it with `skiff node remove`.\n", strings.Join(r.servers, ", "))
	}
	if len(r.nodes) > 0 {
		fmt.Fprintf(w, "\nThese nodes did not respond: %s. They get the new CAs when they return; until then, they trust the stolen ones.\n", strings.Join(r.nodes, ", "))
	}
	fmt.Fprintln(w, "\nOnly you can replace:")
	if len(r.secrets) > 0 {
		var counts []string
		for _, namespace := range slices.Sorted(maps.Keys(r.secrets)) {
			counts = append(counts, fmt.Sprintf("%d in %s", r.secrets[namespace], namespace))
		}
		fmt.Fprintf(w, "  * the passwords and keys in your Secrets: %s\n", strings.Join(counts, ", "))
	}
	for _, left := range r.left {
		fmt.Fprintf(w, "  * %s\n", left)
	}
	fmt.Fprintf(w, `  * the passwords in ConfigMaps, variables and chart values, and in the volumes and other files on that disk
  * all copies of %s, the certificates of users, and service account tokens that are used outside of the cluster
  * the cluster's own CA for Ingresses, on the clients that trust it

Whatever the thief has changed in the cluster is still there. Look for anything you do not recognize, remove it, and run this command again:

    skiff node list
    skiff kubectl get nodes,pods,cronjobs,clusterrolebindings,rolebindings,mutatingwebhookconfigurations,validatingwebhookconfigurations -A
    skiff kubectl get helmcharts -A
`, r.kubeconfig)
}
