package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/pki"
	"skiff/server/cluster/join"
)

const roles = join.RoleAgent + " or " + join.RoleServer

func tokenCommand() *cli.Command {
	create := append(adminFlags(),
		&cli.StringFlag{Name: "ttl", Value: "1h", Usage: "how long the token is valid, like 30m or 24h; for agents also 0, until it is deleted"},
		&cli.StringFlag{Name: "role", Value: join.RoleAgent, Usage: "what a box joins as: " + roles},
		&cli.StringFlag{Name: "description", Usage: "description for skiff token list"},
		&cli.BoolFlag{Name: "print-join-command", Usage: "print the command to run on the joining box, instead of the token"},
	)
	subcommands := []*cli.Command{
		{Name: "create", Usage: "create a token and print it", UsageText: "skiff token create [flags]", Flags: create, Action: createToken},
		{Name: "list", Usage: "list the tokens, without their secrets", UsageText: "skiff token list", Flags: adminFlags(), Action: listTokens},
		{Name: "delete", Usage: "delete tokens, so that nobody can join with them", UsageText: "skiff token delete ID...", Flags: adminFlags(), Action: deleteTokens},
	}
	return &cli.Command{
		Name: "token", Usage: "create, list and delete the tokens that boxes join with",
		UsageText:   "skiff token create [--ttl 1h]\nskiff token list\nskiff token delete ID...",
		Subcommands: subcommands, Action: unknownSubcommand("token", subcommands),
	}
}

// tokenOptions reads the flags of `skiff token create`. A ttl of 0 means that the token does not expire.
func tokenOptions(c *cli.Context) (role string, ttl time.Duration, err error) {
	if err := noArguments(c); err != nil {
		return "", 0, err
	}
	role = c.String("role")
	if role != join.RoleAgent && role != join.RoleServer {
		return "", 0, usagef("role: unknown role %q, expected %s", role, roles)
	}
	ttl, err = time.ParseDuration(c.String("ttl"))
	switch {
	case err != nil:
		return "", 0, usagef("ttl: invalid duration %q; use one like 30m or 24h, or 0 for a token that does not expire", c.String("ttl"))
	case ttl < 0, ttl > 0 && ttl < time.Second:
		return "", 0, usagef("ttl: %s is too short; use 1s or more, or 0 for a token that does not expire", ttl)
	case role == join.RoleServer && (ttl == 0 || ttl > join.MaxServerTokenLife):
		return "", 0, usagef("ttl: a token for a server is valid for at most %s, got %s", join.MaxServerTokenLife, c.String("ttl"))
	}
	return role, ttl, nil
}

func createToken(c *cli.Context) error {
	role, ttl, err := tokenOptions(c)
	if err != nil {
		return err
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	token, err := agentToken(c, client)
	if err != nil {
		return err
	}
	command := ""
	if c.Bool("print-join-command") || isTerminal(c.App.Writer) {
		// This comes before the token is created, so that a failure does not leave an unused token.
		if command, err = joinCommand(c, client, role, token); err != nil {
			return apiError("token create", err)
		}
	}
	if role == join.RoleServer {
		made, err := newServerToken(c, client, c.String("description"), ttl)
		if err != nil {
			return apiError("token create", err)
		}
		printToken(c, made, strings.ReplaceAll(command, token.String(), made.String()))
		if command != "" && usesEtcd(c, client) {
			fmt.Fprintln(c.App.ErrWriter, "The cluster keeps its state in etcd: add --datastore-endpoint, and the flags for that box's certificates.")
		}
		return nil
	}
	t := join.Token{ID: token.ID, Secret: token.Secret, Description: c.String("description")}.ForRole(role)
	if ttl > 0 {
		t.Expires = time.Now().Add(ttl)
	}
	if _, err := client.CoreV1().Secrets(join.Namespace).Create(c.Context, t.ToSecret(), metav1.CreateOptions{}); err != nil {
		return apiError("token create", err)
	}
	printToken(c, token, command)
	return nil
}

// agentToken returns a random token with the hash of the cluster's CA.
func agentToken(c *cli.Context, client kubernetes.Interface) (pki.Token, error) {
	bundle, err := ask(c.Context, client.Discovery().RESTClient().Get().AbsPath(join.AuthoritiesPath))
	if err != nil {
		return pki.Token{}, apiError("token create", err)
	}
	hash, err := pki.HashOf(bundle)
	if err != nil {
		return pki.Token{}, fmt.Errorf("token create: cannot parse the server's CA: %w", err)
	}
	t, err := pki.NewToken(hash)
	if err != nil {
		return pki.Token{}, fmt.Errorf("token create: %w", err)
	}
	return t, nil
}

// printToken prints the token or the command alone for scripts, and both for a person.
func printToken(c *cli.Context, t pki.Token, command string) {
	switch {
	case c.Bool("print-join-command"):
		fmt.Fprintln(c.App.Writer, command)
	case command != "":
		fmt.Fprintf(c.App.Writer, "%s\n\nOn the box that you want to add:\n\n  %s\n", t, command)
	default:
		fmt.Fprintln(c.App.Writer, t)
	}
}

func listTokens(c *cli.Context) error {
	if err := noArguments(c); err != nil {
		return err
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	list, err := client.CoreV1().Secrets(join.Namespace).List(c.Context, metav1.ListOptions{
		FieldSelector: fields.OneTermEqualSelector("type", string(join.SecretType)).String(),
	})
	if err != nil {
		return apiError("token list", err)
	}
	tokens, err := serverTokenList(c, client)
	if err != nil {
		return apiError("token list", err)
	}
	for i := range list.Items {
		t, err := join.FromSecret(&list.Items[i])
		if err != nil {
			fmt.Fprintf(c.App.ErrWriter, "skiff: token list: %v\n", err)
			continue
		}
		tokens = append(tokens, t)
	}
	return writeTokens(c.App.Writer, tokens, time.Now())
}

// writeTokens writes a table, sorted by expiry.
func writeTokens(w io.Writer, tokens []join.Token, now time.Time) error {
	slices.SortFunc(tokens, func(a, b join.Token) int {
		if a.Expires.IsZero() != b.Expires.IsZero() {
			return map[bool]int{true: 1, false: -1}[a.Expires.IsZero()]
		}
		return a.Expires.Compare(b.Expires)
	})
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "ID\tROLE\tEXPIRES\tDESCRIPTION")
	for _, t := range tokens {
		role, expires := t.Role(), "never"
		switch {
		case t.Disabled:
			role = "none" // not for joining, or used up
		case role == "":
			role = join.RoleAgent // not created by skiff
		}
		switch {
		case t.Expired(now):
			expires = "expired"
		case !t.Expires.IsZero():
			expires = "in " + duration.HumanDuration(t.Expires.Sub(now))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", t.ID, role, expires, strings.Join(strings.Fields(t.Description), " "))
	}
	return table.Flush()
}

func deleteTokens(c *cli.Context) error {
	if !c.Args().Present() {
		return usagef("skiff token delete takes at least one ID; `skiff token list` lists them")
	}
	var ids []string
	for _, text := range c.Args().Slice() {
		id := tokenID(text)
		if id == "" {
			return usagef("token delete: an ID has 6 characters, a-z and 0-9; `skiff token list` lists them")
		}
		ids = append(ids, id)
	}
	client, err := adminClient(c)
	if err != nil {
		return err
	}
	var errs []error
	for _, id := range ids {
		if err := deleteToken(c, client, id); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// tokenID returns the ID that text is or, for a full token, contains; "" if there is none. Any
// other text may be a secret, so do not put it into errors.
func tokenID(text string) string {
	if t, err := pki.ParseSecret(text); err == nil {
		return t.ID
	}
	if join.IsID(text) {
		return text
	}
	return ""
}

func deleteToken(c *cli.Context, client kubernetes.Interface, id string) error {
	if was, err := deleteServerToken(c, client, id); err != nil {
		return apiError("token delete", err)
	} else if was {
		fmt.Fprintf(c.App.Writer, "deleted %s\n", id)
		return nil
	}
	secrets := client.CoreV1().Secrets(join.Namespace)
	s, err := secrets.Get(c.Context, join.SecretName(id), metav1.GetOptions{})
	if err == nil {
		err = secrets.Delete(c.Context, s.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(s.UID))})
	}
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("token delete: there is no token %s; `skiff token list` lists them", id)
	}
	if err != nil {
		return apiError("token delete", err)
	}
	fmt.Fprintf(c.App.Writer, "deleted %s\n", id)
	if t, err := join.FromSecret(s); err == nil && t.Server != "" {
		fmt.Fprintf(c.App.ErrWriter, "skiff: this was the default token of server %s, which creates it again at its next start unless --token sets another one\n", t.Server)
	}
	return nil
}
