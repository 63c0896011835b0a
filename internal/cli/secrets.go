package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/chans"
	"skiff/server/encryption"
)

func secretsCommand() *cli.Command {
	rotate := append(adminFlags(),
		&cli.BoolFlag{Name: "kek", Usage: "also replace the key-encryption key, and with it the recovery key"},
	)
	subcommands := []*cli.Command{
		{Name: "status", Usage: "show what is encrypted, and what protects the keys", UsageText: "skiff secrets status", Flags: adminFlags(), Action: secretsStatus},
		{
			Name: "rotate", Usage: "encrypt all Secrets with a new key", UsageText: "skiff secrets rotate [--kek]",
			Description: `The cluster keeps running. The old key, and everything encrypted with it, is removed from the servers'
disks. The servers finish the rotation even if this command is interrupted.`,
			Flags: rotate, Action: rotateSecrets,
		},
		{
			Name: "key", Usage: "print the recovery key, which decrypts the Secrets without the passphrase, TPM or KMS; store it on another machine", UsageText: "skiff secrets key",
			Flags: adminFlags(), Action: printRecoveryKey,
		},
	}
	return &cli.Command{
		Name: "secrets", Usage: "show and rotate the keys that encrypt Secrets",
		UsageText:   "skiff secrets status\nskiff secrets rotate\nskiff secrets key",
		Subcommands: subcommands, Action: unknownSubcommand("secrets", subcommands),
	}
}

func encryptionStatus(ctx context.Context, client kubernetes.Interface) (s encryption.StatusResponse, err error) {
	answer, err := ask(ctx, client.Discovery().RESTClient().Get().AbsPath(encryption.Path))
	if err == nil {
		err = json.Unmarshal(answer, &s)
	}
	return s, err
}

func secretsStatus(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	status, err := encryptionStatus(c.Context, client)
	if err != nil {
		return apiError("secrets status", err)
	}
	return writeEncryption(c.App.Writer, status, time.Now())
}

func writeEncryption(w io.Writer, s encryption.StatusResponse, now time.Time) error {
	fmt.Fprintf(w, "Encrypted: %s. ", strings.Join(s.Resources, ", "))
	switch {
	case s.Done:
		fmt.Fprintln(w, "All objects use the current key.")
	case s.Plain > 0:
		fmt.Fprintf(w, "Objects not encrypted yet: %d.\n", s.Plain)
	default:
		fmt.Fprintln(w, "Some servers have not finished the last key change.")
	}
	if len(s.Unknown) > 0 {
		fmt.Fprintf(w, "encryption-resources names unknown resources: %s. Check the spelling, or ignore this if they will be defined later.\n", strings.Join(s.Unknown, ", "))
	}
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "\nKEY\tAGE\tOBJECTS\tSTATE")
	for _, k := range s.Keys {
		fmt.Fprintf(table, "%d\t%s\t%d\t%s\n", k.ID, duration.HumanDuration(now.Sub(k.Created)), k.Objects, map[bool]string{true: "current", false: "retired"}[k.Primary])
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(table, "\nSERVER\tKEY-ENCRYPTION KEY\tAGE\tPROTECTED BY")
	for _, one := range s.Servers {
		key, age := s.KEK, duration.HumanDuration(now.Sub(s.KEKCreated))
		if !one.Current {
			key, age = "update pending", ""
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", one.Name, key, age, protectionText(one.Protection, one.Path))
	}
	return table.Flush()
}

func protectionText(protection, path string) string {
	switch {
	case protection == "":
		return "not known yet"
	case protection == "none":
		return "nothing: whoever can read " + path + " can decrypt the Secrets"
	case protection == "passphrase":
		return "passphrase"
	case strings.HasPrefix(protection, "tpm"):
		return "TPM"
	}
	return "KMS plugin at " + protection
}

const (
	// rotateInterval is how often the status of a rotation is polled.
	rotateInterval = 200 * time.Millisecond
	// rotateStallTimeout is how long the status may stay the same before awaitRotation gives up,
	// because a server must be down.
	rotateStallTimeout = 30 * time.Second
)

func rotateSecrets(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	body, err := json.Marshal(encryption.RotateRequest{KEK: c.Bool("kek")})
	if err != nil {
		return err
	}
	answer, err := ask(c.Context, client.Discovery().RESTClient().Post().AbsPath(encryption.Path).Body(body))
	if err != nil {
		return apiError("secrets rotate", err)
	}
	var status encryption.StatusResponse
	if err := json.Unmarshal(answer, &status); err != nil {
		return fmt.Errorf("secrets rotate: %w", err)
	}
	if !status.Done {
		fmt.Fprintln(c.App.ErrWriter, "skiff: the new key is in use; the servers now re-encrypt existing objects, even if you interrupt this command")
	}
	if status, err = awaitRotation(c.Context, client, status); err != nil {
		return apiError("secrets rotate", err)
	}
	return writeEncryption(c.App.Writer, status, time.Now())
}

// awaitRotation returns when the rotation is done, or has made no progress for rotateStallTimeout.
func awaitRotation(ctx context.Context, client kubernetes.Interface, s encryption.StatusResponse) (encryption.StatusResponse, error) {
	for changed := time.Now(); !s.Done && time.Since(changed) < rotateStallTimeout; {
		if !chans.Sleep(ctx, rotateInterval) {
			return s, ctx.Err()
		}
		now, err := encryptionStatus(ctx, client)
		if err != nil {
			return s, err
		}
		if !reflect.DeepEqual(now, s) {
			s, changed = now, time.Now()
		}
	}
	return s, nil
}

func printRecoveryKey(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	key, err := ask(c.Context, client.Discovery().RESTClient().Post().AbsPath(encryption.RecoveryKeyPath))
	if err != nil {
		return apiError("secrets key", err)
	}
	_, err = c.App.Writer.Write(key)
	return err
}
