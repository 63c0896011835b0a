package cli

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/urfave/cli/v2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/pki"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
)

// newServerToken makes the server create a token that is valid for ttl, 1s or more, by the server's clock. Tokens
// for servers are not Secrets; only the server knows where they are stored.
func newServerToken(c *cli.Context, client kubernetes.Interface, description string, ttl time.Duration) (pki.Token, error) {
	request, err := json.Marshal(join.ServerTokenRequest{Description: description, Seconds: int64(ttl / time.Second)})
	if err != nil {
		return pki.Token{}, err
	}
	answer, err := ask(c.Context, client.Discovery().RESTClient().Post().AbsPath(join.ServerTokensPath).Body(request))
	if err != nil {
		return pki.Token{}, err
	}
	var text string
	if err := json.Unmarshal(answer, &text); err != nil {
		return pki.Token{}, err
	}
	return pki.ParseToken(text)
}

// serverTokenList returns the tokens for servers in the form of tokens for agents.
func serverTokenList(c *cli.Context, client kubernetes.Interface) ([]join.Token, error) {
	answer, err := ask(c.Context, client.Discovery().RESTClient().Get().AbsPath(join.ServerTokensPath))
	if err != nil {
		return nil, err
	}
	var list []join.ServerToken
	if err := json.Unmarshal(answer, &list); err != nil {
		return nil, err
	}
	tokens := make([]join.Token, len(list))
	for i, t := range list {
		tokens[i] = join.Token{ID: t.ID, Description: t.Description, Expires: t.Expires}.ForRole(join.RoleServer)
		if t.Server != "" {
			tokens[i].Disabled = true
			tokens[i].Description = "Used by " + t.Server + ". " + t.Description
		}
	}
	return tokens, nil
}

// deleteServerToken deletes a token for servers, and reports whether it existed.
func deleteServerToken(c *cli.Context, client kubernetes.Interface, id string) (bool, error) {
	err := client.Discovery().RESTClient().Delete().AbsPath(join.ServerTokensPath, id).Do(c.Context).Error()
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// usesEtcd reports whether the cluster is known to keep its state in an external etcd.
func usesEtcd(c *cli.Context, client kubernetes.Interface) bool {
	members, err := askServers(c, client, "token create")
	return err == nil && slices.ContainsFunc(members, func(m membership.Member) bool { return m.External })
}
