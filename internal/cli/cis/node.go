package cis

import (
	"context"
	"fmt"
	"net/http"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

var kubeletControls = []control{
	{"4.2.1", "anonymous requests to the node", nodeAnonymous},
	{"4.2.2", "the node authorizes requests", nodeAuthorization},
	{"4.2.3", "client CA of the node", nodeClients},
	{"4.2.4", "read-only port of the node", closed(10255)},
	{"4.2.5", "idle timeout for streams", always("streams end after four idle hours, upstream's default")},
	{"4.2.6", "iptables rules", absent("services use nftables, in a table of their own that cannot be switched off")},
	{"4.2.7", "name of the node", nodeName},
	{"4.2.8", "rate of events", always("similar events are counted, not dropped")},
	{"4.2.9", "the node's certificate", nodeCertificate},
	{"4.2.10", "the node's client certificate is renewed automatically", certificateFile("apiserver-kubelet-client.pem")},
	{"4.2.11", "the node's certificate is renewed automatically", nodeCertificate},
	{"4.2.12", "ciphers of the node", nodeCiphers},
	{"4.2.13", "PID limit per pod", nodeFlag("pod-max-pids", func(v string) bool { return v != "" && v != "-1" && v != "0" })},
	{"4.2.14", "default seccomp profile", nodeFlag("seccomp-default", func(v string) bool { return v == "true" })},
	{"4.3.1", "metrics of the service proxy", closed(10249)},
}

func nodeAnonymous(ctx context.Context, t *Target) finding {
	code, err := t.get(ctx, "https://"+nodeAPI+"/pods", false, "")
	switch {
	case err != nil:
		return unknown(err)
	case code == http.StatusUnauthorized:
		return pass("%s/pods without credentials is answered with 401", nodeAPI)
	}
	return fail(fmt.Sprintf("%s/pods without credentials is answered with %d", nodeAPI, code), "")
}

// nodeAuthorization sends a request with a short-lived token that has no permissions.
func nodeAuthorization(ctx context.Context, t *Target) finding {
	token, err := t.Client.CoreV1().ServiceAccounts(metav1.NamespaceDefault).CreateToken(ctx, "default", &authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: ptr.To[int64](600)},
	}, metav1.CreateOptions{})
	if err != nil {
		return unknown(err)
	}
	code, err := t.get(ctx, "https://"+nodeAPI+"/pods", false, token.Status.Token)
	switch {
	case err != nil:
		return unknown(err)
	case code == http.StatusForbidden:
		return pass("%s/pods is forbidden to a service account without roles", nodeAPI)
	}
	return fail(fmt.Sprintf("%s/pods answers %d to the service account default/default", nodeAPI, code), "remove its rights on nodes")
}

func nodeClients(ctx context.Context, t *Target) finding {
	code, err := t.get(ctx, "https://"+nodeAPI+"/healthz", true, "")
	switch {
	case err != nil:
		return unknown(err)
	case code != http.StatusOK:
		return fail(fmt.Sprintf("the administrator's certificate is answered with %d", code), "check the server's log")
	}
	return pass("the node accepts the administrator's certificate, signed by %s", t.in("pki", "client-ca.crt"))
}

func nodeName(_ context.Context, t *Target) finding {
	name, _, err := t.flag("node-name")
	switch {
	case err != nil:
		return unknown(err)
	case name == "":
		return pass("it is the host's")
	}
	return warn("--node-name is "+name, "leave it out, unless the host name is unusable")
}

// nodeFlag checks a flag of the node that runs in the server's process.
func nodeFlag(name string, good func(string) bool) look {
	return func(_ context.Context, t *Target) finding {
		value, ok, err := t.flag(name)
		switch {
		case err != nil:
			return unknown(err)
		case !ok:
			return fail("there is none", "this version has no flag for it")
		case !good(value):
			return fail(fmt.Sprintf("--%s is %q", name, value), "leave out --"+name)
		}
		return pass("--%s is %s", name, value)
	}
}
