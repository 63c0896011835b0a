package cis

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/config"
)

const noEtcd = "there is no etcd: the store is part of the server's process"

var apiServer = []control{
	{"1.2.1", "anonymous requests", anonymous},
	{"1.2.2", "tokens from a file", noFlag("token-auth-file")},
	{"1.2.3", "external IPs of Services", externalIPs},
	{"1.2.4", "the server's client certificate for nodes", certificateFile("apiserver-kubelet-client.pem")},
	{"1.2.5", "nodes' certificates are verified", nodeCertificate},
	{"1.2.6", "authorization is on", forbidden},
	{"1.2.7", "node authorization", nodeAuthorizer},
	{"1.2.8", "RBAC", rbacAuthorizer},
	{"1.2.9", "EventRateLimit", plugin("EventRateLimit", "events of one namespace or user can fill the store")},
	{"1.2.10", "AlwaysAdmit", noPlugin("AlwaysAdmit")},
	{"1.2.11", "AlwaysPullImages", plugin("AlwaysPullImages", "pods then start only while their registry is reachable, even after a reboot")},
	{"1.2.12", "ServiceAccount", plugin("ServiceAccount", "")},
	{"1.2.13", "NamespaceLifecycle", plugin("NamespaceLifecycle", "")},
	{"1.2.14", "NodeRestriction", plugin("NodeRestriction", "")},
	{"1.2.15", "profiling", profiling},
	{"1.2.16", "audit log", auditLog},
	{"1.2.17", "days that the audit log is kept", atLeast("audit-log-maxage", 30)},
	{"1.2.18", "files that the audit log is kept in", atLeast("audit-log-maxbackup", 10)},
	{"1.2.19", "size of the audit log's files", atLeast("audit-log-maxsize", 100)},
	{"1.2.20", "request timeout", always("requests time out after 60 s, upstream's default")},
	{"1.2.21", "tokens are revoked with their service account", noFlag("service-account-lookup")},
	{"1.2.22", "service account key", path("/openid/v1/jwks", "the server publishes its key at %s")},
	{"1.2.23", "certificate for etcd", unlessEtcd(absent(noEtcd))},
	{"1.2.24", "the server's certificate", serverCertificate},
	{"1.2.25", "client CA", clientAuthority},
	{"1.2.26", "etcd's CA", unlessEtcd(absent(noEtcd))},
	{"1.2.27", "encryption at rest", encrypted},
	{"1.2.28", "encryption cipher", encrypted},
	{"1.2.29", "ciphers of the API server", apiCiphers},
	{"1.2.30", "service account tokens are not extended", always("a token is valid for the requested time")},
}

var controllerManager = []control{
	{"1.3.1", "limit on terminated pods", always("12500 terminated pods are kept, upstream's default")},
	{"1.3.2", "profiling", profiling},
	{"1.3.3", "controllers have their own credentials", absent(inMemory)},
	{"1.3.4", "service account key", certificateKey},
	{"1.3.5", "pods have the server's CA", rootCA},
	{"1.3.6", "nodes' certificates are renewed automatically", nodeCertificate},
	{"1.3.7", "address of the controller manager", closed(10257)},
}

var scheduler = []control{
	{"1.4.1", "profiling", profiling},
	{"1.4.2", "address of the scheduler", closed(10259)},
}

// always returns a control that passes, for behavior that no setting changes.
func always(found string) look {
	return func(context.Context, *Target) finding { return pass("%s", found) }
}

func anonymous(ctx context.Context, t *Target) finding {
	code, err := t.get(ctx, "/api", false, "")
	switch {
	case err != nil:
		return unknown(err)
	case code == http.StatusUnauthorized:
		return pass("GET /api without credentials is answered with 401")
	}
	return fail(fmt.Sprintf("GET /api without credentials is answered with %d, not 401", code), t.suggest("anonymous-auth", "false",
		"load balancers then need credentials for health checks"))
}

// suggest returns the flag that fixes a finding, with its cost, if this version has the flag.
func (t *Target) suggest(flag, value, cost string) string {
	if _, ok, err := t.flag(flag); err == nil && !ok {
		return "this version has no flag for it"
	}
	if cost != "" {
		cost = ": " + cost
	}
	return fmt.Sprintf("--%s=%s%s", flag, value, cost)
}

// noFlag checks that a flag does not exist, or is unset or true.
func noFlag(name string) look {
	return func(_ context.Context, t *Target) finding {
		value, ok, err := t.flag(name)
		switch {
		case err != nil:
			return unknown(err)
		case !ok:
			return pass("there is no flag --%s to change it", name)
		case value == "" || value == "true":
			return pass("--%s is %q", name, value)
		}
		return fail(fmt.Sprintf("--%s is %q", name, value), "leave out --"+name)
	}
}

func externalIPs(ctx context.Context, t *Target) finding {
	s := &corev1.Service{GenerateName: "cis-", Spec: corev1.ServiceSpec{
		Ports: []corev1.ServicePort{{Port: 80}}, ExternalIPs: []string{"192.0.2.1"},
	}}
	_, err := t.Client.CoreV1().Services(metav1.NamespaceDefault).Create(ctx, s, dryRun())
	switch {
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err):
		return pass("a service with the external address 192.0.2.1 is refused")
	case err != nil:
		return unknown(err)
	}
	return fail("a service with the external address 192.0.2.1 is accepted", "start the servers without --external-ip-cidr, or with ranges used for nothing else")
}

func dryRun() metav1.CreateOptions { return metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}} }

// may returns whether a user may access a resource, and why.
func (t *Target) may(ctx context.Context, user, group, verb, resource, namespace string) (authorizationv1.SubjectAccessReviewStatus, error) {
	r, err := t.Client.AuthorizationV1().SubjectAccessReviews().Create(ctx, &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: user, Groups: []string{group, "system:authenticated"},
		ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: verb, Resource: resource, Namespace: namespace},
	}}, metav1.CreateOptions{})
	if err != nil {
		return authorizationv1.SubjectAccessReviewStatus{}, err
	}
	return r.Status, nil
}

func forbidden(ctx context.Context, t *Target) finding {
	s, err := t.may(ctx, "cis-check", "cis-check", "list", "secrets", "kube-system")
	switch {
	case err != nil:
		return unknown(err)
	case !s.Allowed:
		return pass("a user without any role may not list Secrets")
	}
	return fail("a user without any role may list Secrets: "+s.Reason, "remove the binding that grants it")
}

func nodeAuthorizer(ctx context.Context, t *Target) finding {
	own, err := t.may(ctx, "system:node:cis-check", "system:nodes", "create", "nodes", "")
	if err != nil {
		return unknown(err)
	}
	all, err := t.may(ctx, "system:node:cis-check", "system:nodes", "list", "secrets", "")
	switch {
	case err != nil:
		return unknown(err)
	case own.Allowed && !all.Allowed:
		return pass("a node may register, and may not list all Secrets")
	}
	return fail(fmt.Sprintf("a node may register: %t, list all Secrets: %t", own.Allowed, all.Allowed), "remove the binding for system:nodes that grants it")
}

func rbacAuthorizer(_ context.Context, t *Target) finding {
	r, err := t.roles()
	if err != nil {
		return unknown(err)
	}
	return pass("%d roles and %d bindings say who may do what", len(r.rules), len(r.bindings))
}

func plugin(name, why string) look {
	return func(_ context.Context, t *Target) finding {
		s, err := t.settings()
		switch {
		case err != nil:
			return unknown(err)
		case slices.Contains(s.Admission, name):
			return pass("it is one of the %d enabled admission plugins", len(s.Admission))
		}
		return fail("it is not enabled", t.suggest("enable-admission-plugins", name, why))
	}
}

func noPlugin(name string) look {
	return func(_ context.Context, t *Target) finding {
		s, err := t.settings()
		switch {
		case err != nil:
			return unknown(err)
		case slices.Contains(s.Admission, name):
			return fail("it is enabled", "disable it")
		}
		return pass("it is not one of the %d enabled admission plugins", len(s.Admission))
	}
}

func profiling(ctx context.Context, t *Target) finding {
	code, err := t.get(ctx, "/debug/pprof/", true, "")
	switch {
	case err != nil:
		return unknown(err)
	case code != http.StatusOK:
		return pass("/debug/pprof/, which would serve profiles of the whole process, answers %d", code)
	}
	return fail("/debug/pprof/ serves profiles of the whole process to administrators", t.suggest("profiling", "false", ""))
}

func auditLog(_ context.Context, t *Target) finding {
	where, ok, err := t.flag("audit-log-path")
	switch {
	case err != nil:
		return unknown(err)
	case !ok || where == config.NoAuditLog:
		return fail("there is none", "leave out --audit-log-path")
	case where == "":
		where = t.in(config.DefaultAuditLog)
	}
	return pass("it is written to %s", where)
}

// atLeast checks a flag's minimum; 0 means no limit.
func atLeast(flag string, least int) look {
	return func(_ context.Context, t *Target) finding {
		value, ok, err := t.flag(flag)
		if err != nil {
			return unknown(err)
		}
		if n, err := strconv.Atoi(value); !ok || err != nil || n < least && n != 0 {
			return fail(fmt.Sprintf("--%s is %s", flag, value), t.suggest(flag, strconv.Itoa(least), ""))
		}
		return pass("--%s is %s", flag, value)
	}
}

// path checks that the server answers requests for a path.
func path(at, found string) look {
	return func(ctx context.Context, t *Target) finding {
		code, err := t.get(ctx, at, true, "")
		switch {
		case err != nil:
			return unknown(err)
		case code != http.StatusOK:
			return fail(fmt.Sprintf("%s answers %d", at, code), "check the server's log")
		}
		return pass(found, at)
	}
}
