package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/internal/chans"
	"skiff/internal/files/datadir"
	"skiff/server/backup"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/membership"
	"skiff/server/encryption"
)

func replaceAllCommand() *cli.Command {
	return &cli.Command{
		Name: "replace-all", Usage: "after a theft: replace all keys that were on a server's disk, at once", UsageText: "skiff certificate replace-all [--remove SERVER]",
		Description: `Run it on a server. It replaces the CAs, the keys of service account tokens and of Secrets, all join tokens,
the keys that Skiff made for Ingresses, and the passphrase of backups, and makes a new backup. All copies of
the kubeconfig, and all certificates of users, stop working. Pods keep running, but the API refuses them for
a few seconds, until they have new tokens. It lists what only you can replace. If it is interrupted, run it again.`,
		Flags: []cli.Flag{
			configFlag(), dataDirFlag(),
			&cli.StringSliceFlag{Name: "remove", Usage: "server that was stolen or is gone for good, to remove with its node first"},
		},
		Action: replaceAll,
	}
}

// theft is a run of `skiff certificate replace-all`.
type theft struct {
	*cli.Context
	dir string
	// kubeconfig is the file that this box's server writes. It is the only one that follows the replacement.
	kubeconfig string
}

func replaceAll(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	dir, err := dataDir(c)
	if err != nil {
		return err
	}
	if err := (&theft{Context: c, dir: dir}).run(c.Context); err != nil {
		return fmt.Errorf("certificate replace-all: %w", err)
	}
	return nil
}

func (t *theft) run(ctx context.Context) error {
	m, err := datadir.ReadMarker(t.dir)
	if err != nil {
		return err
	}
	if m == nil || m.Kubeconfig == "" || m.Witness || m.Role == datadir.Agent {
		return fmt.Errorf("%s has no server that writes a kubeconfig: run this on one that does", t.dir)
	}
	t.kubeconfig = m.Kubeconfig
	if err := checkServerCredentials(t.Context, t.kubeconfig); err != nil {
		return err
	}
	if err := t.replace(ctx); err != nil {
		return err
	}
	fmt.Fprintln(t.App.ErrWriter, "skiff: the old keys are no longer accepted; waiting for the Secrets, a backup and the nodes")
	r := theftReport{kubeconfig: t.kubeconfig}
	if r.passphrase, err = backup.Passphrase(t.dir); err != nil {
		return err
	}
	// The user needs the passphrase and the list, whatever fails now.
	err = errors.Join(t.backUp(ctx, &r), t.awaitNodes(ctx, &r), t.findLeft(ctx, &r))
	r.write(t.App.Writer)
	return err
}

// client returns a client with the credentials that the kubeconfig has now.
func (t *theft) client() (kubernetes.Interface, error) {
	cfg, err := clientcmd.BuildConfigFromFlags("", t.kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	return kubernetes.NewForConfig(cfg)
}

// call sends a request, with a body unless that is nil, and reads the response into answer unless that is nil.
func (t *theft) call(ctx context.Context, method, path string, body, answer any) error {
	client, err := t.client()
	if err != nil {
		return err
	}
	request := client.Discovery().RESTClient().Verb(method).AbsPath(path)
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return err
		}
		request.Body(data)
	}
	data, err := ask(ctx, request)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(data, answer)
}

// replace returns when all servers have the new keys.
func (t *theft) replace(ctx context.Context) error {
	var before carotation.Status
	if err := t.call(ctx, "GET", carotation.Path, nil, &before); err != nil {
		return err
	}
	for _, name := range t.StringSlice("remove") {
		if err := t.remove(ctx, name, before.Phase.IsReplacing()); err != nil {
			return err
		}
	}
	// The replacement closes all connections, and may do so before the response.
	if !before.Phase.IsReplacing() {
		if err := t.call(ctx, "POST", carotation.ReplacePath, nil, nil); errors.As(err, new(*apierrors.StatusError)) && !apierrors.IsUnauthorized(err) {
			return err
		}
	}
	done := func(s carotation.Status) bool {
		return s.Phase == carotation.Replaced && s.Generation > before.Generation && s.Servers[s.Self]
	}
	s, err := awaitStatus(ctx, t, carotation.Path, serverPatience, done)
	switch behind := s.ServersBehind(); {
	case done(s):
		return nil
	case err != nil:
		return fmt.Errorf("the replacement is not finished, run this again: %w", err)
	case len(behind) > 0 && s.Phase.IsReplacing():
		return fmt.Errorf("the replacement is waiting for %s, and pods may not be able to use the API until then: start it or, if it is gone for good, run this again with --remove %s", strings.Join(behind, " and "), behind[0])
	}
	return errors.New("the replacement is not finished: see the leader's log, and run this again")
}

// remove removes a server. A mistyped name is an error, because the stolen server would get the new keys.
func (t *theft) remove(ctx context.Context, name string, again bool) error {
	var removal membership.Removal
	err := t.call(ctx, "DELETE", membership.Path+name, nil, &removal)
	switch {
	case apierrors.IsNotFound(err) && again:
		return nil
	case apierrors.IsNotFound(err):
		return fmt.Errorf("remove: %s is not a server of the cluster: see `skiff node list`, and leave it out if it was removed already", name)
	case err != nil:
		return fmt.Errorf("remove %s: %w", name, err)
	}
	fmt.Fprintf(t.App.Writer, "%s is no longer a server of the cluster.\n", name)
	for _, left := range removal.Left {
		fmt.Fprintln(t.App.Writer, left)
	}
	return nil
}

// How long the command waits without any progress. Nodes may be off, and catch up when they return.
const (
	serverPatience = time.Minute
	nodePatience   = 15 * time.Second
)

// awaitStatus reads a path until done accepts its content, or that has not changed for some time. Errors only count
// then, because servers close their connections, and replace their kubeconfigs.
func awaitStatus[T any](ctx context.Context, t *theft, path string, patience time.Duration, done func(T) bool) (last T, err error) {
	for changed := time.Now(); time.Since(changed) < patience; {
		var now T
		request, cancel := context.WithTimeout(ctx, patience)
		err = t.call(request, "GET", path, nil, &now)
		cancel()
		if err == nil && done(now) {
			return now, nil
		}
		if err == nil && !reflect.DeepEqual(now, last) {
			last, changed = now, time.Now()
		}
		if !chans.Sleep(ctx, rotateInterval) {
			return last, ctx.Err()
		}
	}
	return last, err
}

// backUp makes a backup once the Secrets are encrypted with the new key.
func (t *theft) backUp(ctx context.Context, r *theftReport) error {
	s, err := awaitStatus(ctx, t, encryption.Path, serverPatience, func(s encryption.Status) bool { return s.Done })
	if err == nil && !s.Done {
		err = errors.New("see `skiff secrets status`, and make a backup afterwards")
	}
	if err != nil {
		return fmt.Errorf("the servers are still encrypting the Secrets with the new key: %w", err)
	}
	if err := t.call(ctx, "POST", backup.Path, backup.Request{Keep: true}, &r.backup); err != nil {
		return fmt.Errorf("there is no backup with the new keys yet, run `skiff backup save FILE`: %w", err)
	}
	return nil
}

func (t *theft) awaitNodes(ctx context.Context, r *theftReport) error {
	s, err := awaitStatus(ctx, t, carotation.Path, nodePatience, func(s carotation.Status) bool { return len(s.NodesBehind())+len(s.ServersBehind()) == 0 })
	r.nodes, r.servers = s.NodesBehind(), s.ServersBehind()
	return err
}
