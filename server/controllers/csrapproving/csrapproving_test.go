package csrapproving_test

import (
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/pki"
	"skiff/internal/protocol/handover"
	"skiff/server/cluster/join"
	"skiff/server/controllers/csrapproving"
)

// makeToken creates a join token that is valid for an hour and returns it as ID.SECRET.
func (c *cluster) makeToken(groups ...string) string {
	c.t.Helper()
	token, err := pki.NewToken(c.pki.Server.Hash())
	must(c.t, err)
	_, err = c.admin.CoreV1().Secrets(join.Namespace).Create(c.t.Context(),
		join.Token{ID: token.ID, Secret: token.Secret, Groups: groups, Expires: time.Now().Add(time.Hour)}.ForRole(join.RoleAgent).ToSecret(), metav1.CreateOptions{})
	must(c.t, err)
	return token.ID + "." + token.Secret
}

func (c *cluster) want(what, got, want string) {
	c.t.Helper()
	if want == "" && got != "" || !strings.Contains(got, want) {
		c.t.Fatalf("%s: got %q, want %q", what, got, want)
	}
}

// register creates the Node with addresses, using the machine's certificate.
func (b *box) register(name string, addresses ...string) {
	b.t.Helper()
	nodes := b.user.client().CoreV1().Nodes()
	n, err := nodes.Create(b.t.Context(), &corev1.Node{Name: name}, metav1.CreateOptions{})
	must(b.t, err)
	for _, a := range addresses {
		n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeExternalIP, Address: a})
	}
	_, err = nodes.UpdateStatus(b.t.Context(), n, metav1.UpdateOptions{})
	must(b.t, err)
	time.Sleep(time.Second)
}

func (c *cluster) deleteNode(name string) {
	c.t.Helper()
	must(c.t, c.admin.CoreV1().Nodes().Delete(c.t.Context(), name, metav1.DeleteOptions{}))
	time.Sleep(time.Second)
}

// TestConversation tests all steps from the first request of a joining machine to the renewal of
// its certificate.
func TestConversation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		token := c.makeToken()

		// The CA is public. The holder of a token can verify it.
		resp, err := outside{api: c.api}.RoundTrip(mustRequest(t, "https://192.0.2.1:6443"+join.AuthoritiesPath))
		must(t, err)
		bundle, err := io.ReadAll(resp.Body)
		must(t, err)
		block, _ := pem.Decode(bundle)
		if resp.StatusCode != http.StatusOK || block == nil {
			t.Fatalf("%d %s", resp.StatusCode, bundle)
		}
		ca, err := x509.ParseCertificate(block.Bytes)
		must(t, err)
		must(t, pki.Token{Hash: c.pki.Server.Hash()}.VerifyAuthority(ca))

		c.want("a wrong token", c.box(token[:len(token)-1]+"_").join("n1"), "Unauthorized")
		c.want("no token", c.box("").join("n1"), "forbidden")

		b := c.box(token)
		if _, err := b.user.client().CoreV1().Nodes().List(t.Context(), metav1.ListOptions{}); !apierrors.IsForbidden(err) {
			t.Errorf("a token can list nodes: %v", err)
		}
		c.want("join", b.join("n1"), "")
		b.register("n1", "192.0.2.11")
		b.reads(t)
		cert, refused, err := b.ask(certificatesv1.KubeletServingSignerName, "n1", servingUsages, "n1", "localhost", "127.0.0.1", "192.0.2.11")
		must(t, err)
		c.want("serving certificate", refused, "")
		if _, err := cert.Verify(x509.VerifyOptions{Roots: c.pki.Server.Pool(), DNSName: "192.0.2.11", CurrentTime: time.Now()}); err != nil {
			t.Error(err)
		}
		// The token has expired, but the node can still renew its certificate.
		time.Sleep(2 * time.Hour)
		if list, err := c.admin.CoreV1().Secrets(join.Namespace).List(t.Context(), metav1.ListOptions{}); err != nil || len(list.Items) > 0 {
			t.Errorf("the token is still there: %v %v", list.Items, err)
		}
		c.want("expired token", c.box(token).join("n2"), "Unauthorized")
		c.want("renewal", b.join("n1"), "")
	})
}

func mustRequest(t *testing.T, url string) *http.Request {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	return r
}

// reads checks that a node can read exactly what an agent needs.
func (b *box) reads(t *testing.T) {
	t.Helper()
	ctx, k := t.Context(), b.user.client()
	all := metav1.ListOptions{}
	_, err := k.CoreV1().Services("").List(ctx, all)
	must(t, err)
	_, err = k.DiscoveryV1().EndpointSlices("").List(ctx, all)
	must(t, err)
	_, err = k.CoreV1().Namespaces().List(ctx, all)
	must(t, err)
	_, err = k.CoreV1().Nodes().List(ctx, all)
	must(t, err)
	for _, name := range []string{"skiff-cluster", "skiff-dns"} {
		_, err = k.CoreV1().ConfigMaps("kube-system").List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + name})
		must(t, err)
	}
	if _, err = k.CoreV1().ConfigMaps("kube-system").List(ctx, all); !apierrors.IsForbidden(err) {
		t.Errorf("a node can list all ConfigMaps: %v", err)
	}
	if _, err = k.CoreV1().Secrets("kube-system").List(ctx, all); !apierrors.IsForbidden(err) {
		t.Errorf("a node can list Secrets: %v", err)
	}
}

// TestNames checks that a name belongs to the first machine that joins with it until the Node is
// deleted.
func TestNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		token := c.makeToken()
		first, second := c.box(token), c.box(token)
		c.want("first", first.join("n1"), "")
		c.want("second at the same time", second.join("n1"),
			`NodeNameTaken: another box is joining as node "n1": choose another --node-name, or try again in 5m0s if it was this one`)
		first.register("n1", "192.0.2.11")
		time.Sleep(10 * time.Minute)
		const taken = `NodeNameTaken: another box has joined as node "n1": choose another --node-name, or, if that box no longer exists or lost its data, run: kubectl delete node n1`
		c.want("second", second.join("n1"), taken)

		// The first machine lost its certificates but not its key.
		first.user = outside{api: c.api, token: token}
		c.want("first again", first.join("n1"), "")
		// Its certificate is valid only for its own name and key.
		c.want("other name", first.join("n2"), "can only create a node CSR with CN=system:node:n1")
		thief := c.box("")
		thief.user = first.user
		c.want("other key", thief.join("n1"), taken)

		c.deleteNode("n1")
		if _, err := c.admin.CoreV1().ConfigMaps(csrapproving.Namespace).Get(t.Context(), csrapproving.RecordName("n1"), metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			t.Errorf("the key of a deleted node: %v", err)
		}
		c.want("second after the deletion", second.join("n1"), "")
		second.register("n1", "192.0.2.12")
		c.want("first after the deletion", first.join("n1"), `another box has joined as node "n1": run skiff rejoin agent --force on this one`)

		// A name becomes available again if the machine does not register.
		third := c.box(token)
		c.want("third", third.join("n3"), "")
		time.Sleep(6 * time.Minute)
		first.user = outside{api: c.api, token: token}
		c.want("first as n3", first.join("n3"), "")
		first.register("n3", "192.0.2.13")
	})
}

// TestRevoked checks that a record without a key, which docs/operations/nodes.md recommends for a stolen
// machine, locks out the machine permanently, even after its Node was deleted, but allows another
// machine to use the name.
func TestRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		token := c.makeToken()
		b := c.box(token)
		c.want("join", b.join("n1"), "")
		b.register("n1", "192.0.2.11")
		c.want("renewal", b.join("n1"), "")
		thief := *b
		c.revoke("n1")
		const revoked = `the certificates of node "n1" were revoked; to make them valid again, run: kubectl delete configmap -n kube-system skiff-node-key.n1`
		c.want("renewal", thief.join("n1"), revoked)
		thief.user = outside{api: c.api, token: token}
		c.want("with the token", thief.join("n1"), "NodeRevoked: "+revoked)

		must(t, c.admin.CoreV1().ConfigMaps(csrapproving.Namespace).Delete(t.Context(), csrapproving.RecordName("n1"), metav1.DeleteOptions{}))
		time.Sleep(time.Second)
		// The record was restored, so the certificates can be revoked again.
		c.want("another key", c.box(token).join("n1"), "NodeNameTaken")
		c.want("renewal when it is undone", b.join("n1"), "")

		c.revoke("n1")
		c.deleteNode("n1")
		c.want("renewal without the node", b.join("n1"), revoked)
		thief.user = outside{api: c.api, token: token}
		c.want("with the token, without the node", thief.join("n1"), revoked)
		heir := c.box(token)
		c.want("another box", heir.join("n1"), "")
		heir.register("n1", "192.0.2.12")
		c.want("renewal under the new one", b.join("n1"), `another box has joined as node "n1"`)
		c.deleteNode("n1")
		c.want("renewal after the new one", b.join("n1"), revoked)
		c.want("with the token, after the new one", thief.join("n1"), revoked)
		c.want("another box that does not register", c.box(token).join("n1"), "")
		time.Sleep(10 * time.Minute)
		c.want("renewal after the timeout", b.join("n1"), revoked)
		heir.user = outside{api: c.api, token: token}
		c.want("the new one again, with a token", heir.join("n1"), "")
	})
}

// revoke revokes a node's certificates as described in docs/operations/nodes.md.
func (c *cluster) revoke(node string) {
	c.t.Helper()
	_, err := c.admin.CoreV1().ConfigMaps(csrapproving.Namespace).Patch(c.t.Context(), csrapproving.RecordName(node),
		types.MergePatchType, []byte(`{"data":{"public-key":"none"}}`), metav1.PatchOptions{})
	must(c.t, err)
	time.Sleep(time.Second)
}

// TestRejoin checks that a deleted node can rejoin with only its certificate and then owns its name
// again.
func TestRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		token := c.makeToken()
		first, second := c.box(token), c.box(token)
		c.want("first", first.join("n1"), "")
		first.register("n1", "192.0.2.11")
		c.deleteNode("n1")
		c.want("first after the deletion", first.join("n1"), "")
		c.want("second before the node is back", second.join("n1"), `another box is joining as node "n1"`)
		first.register("n1", "192.0.2.11")
		time.Sleep(10 * time.Minute)
		c.want("second", second.join("n1"), `another box has joined as node "n1"`)
		first.user = outside{api: c.api, token: token}
		c.want("first without its certificate", first.join("n1"), "")
	})
}

// TestReservedNames checks that a node cannot use the name of a server or of a Node that was
// created without joining.
func TestReservedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		_, err := c.admin.CoreV1().Nodes().Create(t.Context(), &corev1.Node{Name: "made"}, metav1.CreateOptions{})
		must(t, err)
		b := c.box(c.makeToken())
		for name, want := range map[string]string{
			"server":                 `NodeNameTaken: "server" is a name of the server, choose another --node-name`,
			"kubernetes.default.svc": `"kubernetes.default.svc" is a name of the server`,
			"witness":                `"witness" is a name of the server`,
			"localhost":              `"localhost" is a name of the server`,
			"box.example.com":        `"box.example.com" is a name of the server`,
			"Upper":                  `"Upper" is not a valid node name`,
			"made":                   `another box has joined as node "made"`,
		} {
			c.want(name, b.join(name), want)
		}
		c.want("below the wildcard", b.join("a.box.example.com"), "")
	})
}

// TestServing checks that serving certificates are signed by the server CA and contain only names
// and addresses of the node.
func TestServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		token := c.makeToken()
		other, b := c.box(token), c.box(token)
		c.want("other", other.join("other"), "")
		other.register("other", "192.0.2.12", "192.0.2.13")
		c.connected[netip.MustParseAddr("192.0.2.13")] = "n1"
		c.connected[netip.MustParseAddr("192.0.2.14")] = "third"
		const signer = certificatesv1.KubeletServingSignerName
		_, refused, err := b.ask(signer, "n1", servingUsages, "n1")
		must(t, err)
		c.want("with a token", refused, "pending")
		c.want("join", b.join("n1"), "")
		for _, tc := range []struct{ sans, want string }{
			{"n1", ""},
			{"n1,localhost,127.0.0.1,::1,192.0.2.11,2001:db8::11,10.0.0.1", ""},
			{"n2", `NodeNamesRefused: "n2" is not a name of node "n1"`},
			{"n1,kubernetes.default.svc", `"kubernetes.default.svc" is not a name of node "n1"`},
			{"10.43.0.1", `node "n1" cannot have the address 10.43.0.1: it is in the service range`},
			{"10.42.3.4", "it is in the pod range"},
			{"192.0.2.1", "it belongs to a server"},
			{"::ffff:192.0.2.1", "it belongs to a server"},
			{"192.0.2.12", `it belongs to node "other"; if that node no longer exists, run: kubectl delete node other`},
			{"192.0.2.13", ""}, // other claims this address, but n1 is connected from it
			{"192.0.2.14", `node "third" is connected from this address`},
			{"169.254.1.1", "it is not a unicast address"},
			{"0.0.0.0", "it is not a unicast address"},
		} {
			_, refused, err := b.ask(signer, "n1", servingUsages, strings.Split(tc.sans, ",")...)
			must(t, err)
			c.want(tc.sans, refused, tc.want)
		}
		if _, _, err = b.ask(signer, "other", servingUsages, "other"); !apierrors.IsForbidden(err) {
			t.Errorf("another's: %v", err)
		}
	})
}

// TestNodeFromK3s tests who gets a Node that has come from k3s.
func TestNodeFromK3s(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		const name = "n1.lan"
		_, err := c.admin.CoreV1().Nodes().Create(t.Context(), &corev1.Node{Name: name}, metav1.CreateOptions{})
		must(t, err)
		setPhase := func(phase handover.Phase) {
			patch := `{"metadata":{"annotations":{"` + handover.PhaseAnnotation + `":"` + string(phase) + `"}}}`
			_, err := c.admin.CoreV1().Nodes().Patch(t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
			must(t, err)
		}
		token := c.makeToken(handover.TokenGroup(name))
		setPhase(handover.Joining)
		c.want("another token", c.box(c.makeToken()).join(name), "another box has joined")
		c.want("another name", c.box(token).join("n2"), "only for the node")
		c.want("its token", c.box(token).join(name), "")
		time.Sleep(time.Second)
		c.want("a second attempt, with a new key", c.box(token).join(name), "")
		setPhase(handover.Moved)
		c.want("afterwards", c.box(token).join(name), "which is over")
	})
}
