package translate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"skiff/internal/ingressconfig"
)

// annotationPrefix is that of ingress-nginx, whose annotations most charts and guides use.
const annotationPrefix = "nginx.ingress.kubernetes.io/"

// options are what the annotations of an Ingress ask for.
type options struct {
	// route has the fields that all its routes share.
	route    ingressconfig.Route
	protocol *ingressconfig.Protocol
	appRoot  string

	useRegexp, sslRedirect, passthrough, canary bool
}

// annotations reads the annotations of one Ingress.
type annotations struct {
	t *translator
	object
	// unread has the annotations with the prefix that have not been read, by their short names.
	unread map[string]string
	options
}

// Annotations of ingress controllers that are not supported or misspelled, and without which an application may be open to everyone.
var (
	controllerPrefix  = regexp.MustCompile(`^([a-z.]*ingress\.kubernetes\.io|nginx\.(org|com)|haproxy[a-z.-]*)/`)
	protectingName    = regexp.MustCompile(`(^|[-.])(auth|jwt)(-|$)|(white|black|allow|deny)-?list|source-range|middlewares`)
	protectingSnippet = regexp.MustCompile(`\b(deny|internal|auth_\w+|return\s+40[13])\b`)
)

// refuseUnknownProtections is called after all supported annotations have been read.
func (a *annotations) refuseUnknownProtections() {
	for _, key := range slices.Sorted(maps.Keys(a.GetAnnotations())) {
		_, name, _ := strings.Cut(key, "/")
		value := a.GetAnnotations()[key]
		if _, unread := a.unread[name]; !controllerPrefix.MatchString(key) || strings.HasPrefix(key, annotationPrefix) && !unread || slices.Contains([]string{"", "off", "false"}, value) {
			continue
		}
		if protectingName.MatchString(name) || strings.Contains(name, "snippet") && protectingSnippet.MatchString(value) {
			a.text(name)
			a.refuse(fmt.Errorf("the annotation %s is not supported", key))
		}
	}
}

// ownAnnotations are those of Ingresses and Gateways with Skiff's prefix.
var ownAnnotations = []string{AllowedNamespacesAnnotation, AutomaticCertificatesAnnotation}

// checkOwnAnnotations warns of misspelled ones.
func (t *translator) checkOwnAnnotations(o object) {
	for _, key := range slices.Sorted(maps.Keys(o.GetAnnotations())) {
		if strings.HasPrefix(key, "skiff.io/") && !slices.Contains(ownAnnotations, key) {
			t.warn(o, "UnsupportedAnnotation", "The annotation %s has no effect; Skiff knows %s", key, strings.Join(ownAnnotations, " and "))
		}
	}
}

func (t *translator) parseAnnotations(o object) options {
	a := &annotations{t: t, object: o, unread: map[string]string{}}
	for key, value := range o.GetAnnotations() {
		if name, ok := strings.CutPrefix(key, annotationPrefix); ok {
			a.unread[name] = strings.TrimSpace(value)
		}
	}
	a.canary = read(a, "canary", false, parseBool)
	a.readRedirects()
	a.readRewrites()
	a.readBackend()
	a.readCORS()
	a.readAccess()
	a.readAuth()
	a.refuseUnknownProtections()
	t.checkOwnAnnotations(o)
	if len(a.unread) > 0 && !a.canary {
		t.warn(o, "UnsupportedAnnotation", "These annotations have no effect: %s%s", annotationPrefix, strings.Join(slices.Sorted(maps.Keys(a.unread)), ", "))
	}
	return a.options
}

// text returns an annotation, "" if it is missing.
func (a *annotations) text(name string) string {
	defer delete(a.unread, name)
	return a.unread[name]
}

// read returns the value of an annotation, or the default if it is missing or invalid.
func read[T any](a *annotations, name string, fallback T, parse func(string) (T, error)) T {
	text := a.text(name)
	if text == "" {
		return fallback
	}
	value, err := parse(text)
	if err != nil {
		a.t.warn(a.object, "InvalidAnnotation", "Ignoring the annotation %s: %q %v", annotationPrefix+name, text, err)
		return fallback
	}
	return value
}

// refuse makes all routes respond with an error, because they cannot be protected as the annotations ask.
func (a *annotations) refuse(err error) {
	a.t.warn(a.object, "Unprotected", "Requests get the status 503, because %v", err)
	a.route.Error = errorOf(http.StatusServiceUnavailable, errors.New("its access control cannot be applied; its events say why"))
}

func (a *annotations) readRedirects() {
	a.sslRedirect = read(a, "ssl-redirect", true, parseBool)
	a.route.RedirectToHTTPS = read(a, "force-ssl-redirect", false, parseBool)
	a.appRoot = read(a, "app-root", "", parsePath)
	for _, kind := range []struct {
		name   string
		status int
	}{{"permanent-redirect", http.StatusMovedPermanently}, {"temporal-redirect", http.StatusFound}} {
		status := read(a, kind.name+"-code", kind.status, parseRedirectStatus)
		if to := read(a, kind.name, nil, parseRedirect); to != nil {
			to.Status, a.route.Redirect = status, to
		}
	}
}

// groupReference is a reference to a group in nginx's syntax.
var groupReference = regexp.MustCompile(`\$(\d)`)

func (a *annotations) readRewrites() {
	a.route.Rewrite.Host = read(a, "upstream-vhost", "", parseHost)
	a.useRegexp = read(a, "use-regex", false, parseBool)
	if target := read(a, "rewrite-target", "", parseRewriteTarget); target != "" {
		a.useRegexp = true
		a.route.Rewrite.Path = &ingressconfig.PathRewrite{Type: ingressconfig.Regexp, Value: groupReference.ReplaceAllString(target, "$${$1}")}
	}
	if prefix := read(a, "x-forwarded-prefix", "", parsePath); prefix != "" {
		a.route.RequestHeaders = []ingressconfig.HeaderChange{{Name: "X-Forwarded-Prefix", Remove: true, Add: prefix}}
	}
}

// defaultResponseTimeout is nginx's proxy_read_timeout.
const defaultResponseTimeout = time.Minute

func (a *annotations) readBackend() {
	a.protocol = read(a, "backend-protocol", nil, parseProtocol)
	a.passthrough = read(a, "ssl-passthrough", false, parseBool)
	a.route.MaxBodySize = read(a, "proxy-body-size", 0, parseSize)
	timeouts := &a.route.Timeouts
	timeouts.Connect, timeouts.Read = read(a, "proxy-connect-timeout", 0, parseSeconds), read(a, "proxy-read-timeout", 0, parseSeconds)
	timeouts.Response = max(cmp.Or(timeouts.Read, defaultResponseTimeout), read(a, "proxy-send-timeout", 0, parseSeconds))
	// Bodies are never buffered, which is what people turn off with these.
	for _, name := range []string{"proxy-buffering", "proxy-request-buffering"} {
		if a.unread[name] == "off" {
			a.text(name)
		}
	}
	if a.unread["affinity"] == "cookie" {
		a.text("affinity")
		lifetime := read(a, "session-cookie-max-age", read(a, "session-cookie-expires", 0, parseSeconds), parseSeconds)
		a.route.Affinity = &ingressconfig.Affinity{Cookie: read(a, "session-cookie-name", "INGRESSCOOKIE", parseToken), MaxAge: int(lifetime.Seconds())}
	}
}

// readCORS has the defaults of ingress-nginx.
func (a *annotations) readCORS() {
	list := func(name, fallback string) []string {
		values, _ := parseList(fallback)
		return read(a, name, values, parseList)
	}
	cors := &ingressconfig.CORS{
		Origins:       list("cors-allow-origin", "*"),
		Methods:       list("cors-allow-methods", "GET, PUT, POST, DELETE, PATCH, OPTIONS"),
		Headers:       list("cors-allow-headers", "DNT, Keep-Alive, User-Agent, X-Requested-With, If-Modified-Since, Cache-Control, Content-Type, Range, Authorization"),
		ExposeHeaders: list("cors-expose-headers", ""),
		MaxAge:        int(read(a, "cors-max-age", 20*24*time.Hour, parseSeconds).Seconds()),
	}
	// ingress-nginx sends a literal *, with which browsers never allow credentials.
	cors.Credentials = read(a, "cors-allow-credentials", true, parseBool) && !slices.Contains(cors.Origins, "*")
	if read(a, "enable-cors", false, parseBool) {
		a.route.CORS = cors
	}
}

func (a *annotations) readAccess() {
	allowed, err := parseRanges(a.text("allowlist-source-range") + "," + a.text("whitelist-source-range"))
	denied, deniedErr := parseRanges(a.text("denylist-source-range"))
	if err = cmp.Or(err, deniedErr); err != nil {
		a.refuse(fmt.Errorf("a source range is invalid: %w", err))
	}
	a.route.Access = ingressconfig.Access{Allowed: allowed, Denied: denied}
}

func (a *annotations) readAuth() {
	kind, name, format := a.text("auth-type"), a.text("auth-secret"), cmp.Or(a.text("auth-secret-type"), "auth-file")
	realm := read(a, "auth-realm", "Authentication required", parseHeaderValue)
	if kind == "" && name == "" {
		return
	}
	if kind == "" {
		a.refuse(errors.New("there is an auth-secret, but no auth-type"))
		return
	}
	if kind != "basic" || format != "auth-file" {
		a.refuse(errors.New("only the auth-type basic and the auth-secret-type auth-file are supported"))
		return
	}
	secret := a.t.Objects.Secret(a.GetNamespace(), strings.TrimPrefix(name, a.GetNamespace()+"/"))
	if secret == nil {
		a.refuse(fmt.Errorf("the auth-secret %q does not exist in this namespace", name))
		return
	}
	if err := checkPasswords(string(secret.Data[PasswordsKey])); err != nil {
		a.refuse(fmt.Errorf("the key %s of the Secret %s is not usable: %w", PasswordsKey, secret.Name, err))
		return
	}
	a.route.BasicAuth = &ingressconfig.BasicAuth{Realm: realm, Users: string(secret.Data[PasswordsKey])}
}
