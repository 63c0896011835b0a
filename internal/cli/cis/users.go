package cis

import (
	"context"
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/config"
)

var users = []control{
	{"3.1.1", "users have no client certificates", otherLogin},
	{"3.1.2", "users have no service account tokens", otherLogin},
	{"3.1.3", "users have no bootstrap tokens", always("join tokens can only be used for joining")},
}

var logging = []control{
	{"3.2.1", "there is an audit policy", auditPolicy},
	{"3.2.2", "the audit policy covers what matters", auditPolicy},
}

// otherLogin checks whether users can log in with an identity provider, so that their access can be
// revoked.
func otherLogin(_ context.Context, t *Target) finding {
	known := false
	for _, flag := range []string{"oidc-issuer-url", "authentication-config", "authentication-token-webhook-config-file"} {
		value, ok, err := t.flag(flag)
		switch {
		case err != nil:
			return unknown(err)
		case value != "":
			return pass("users can log in another way: --%s is %s", flag, value)
		}
		known = known || ok
	}
	do := "this version has no other way"
	if known {
		do = "connect an identity provider with --oidc-issuer-url"
	}
	return fail("certificates and tokens are the only credentials, and a certificate cannot be revoked", do)
}

func auditPolicy(_ context.Context, t *Target) finding {
	where, ok, err := t.flag("audit-log-path")
	if err != nil {
		return unknown(err)
	}
	file, _, _ := t.flag("audit-policy-file")
	switch {
	case !ok || where == config.NoAuditLog:
		return fail("there is no audit log", "leave out --audit-log-path")
	case file != "":
		return warn("it is "+file, "check that it logs changes, exec and proxies, reads of Secrets, and refused requests")
	}
	return pass("the built-in one logs changes, exec, attach and proxies, reads of Secrets, and refused requests")
}

// masters checks whether the administrator's credentials belong to system:masters, which bypasses
// all roles.
func masters(ctx context.Context, t *Target) finding {
	me, err := t.Client.AuthenticationV1().SelfSubjectReviews().Create(ctx, &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
	switch {
	case err != nil:
		return unknown(err)
	case slices.Contains(me.Status.UserInfo.Groups, "system:masters"):
		return warn("the credentials in "+t.Kubeconfig+" belong to that group: roles do not limit them, and they cannot be revoked",
			"keep the file for emergencies, and give people their own users and roles")
	}
	return pass("the administrator's credentials do not belong to that group")
}
