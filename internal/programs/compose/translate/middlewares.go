package translate

import (
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"strings"
)

const traefikAPI = "traefik.io/v1alpha1"

// middlewareFields has the fields of each middleware that the ingress proxy knows. They are strings, unless they end in
// ? (a boolean), # (a number), * (a list) or % (headers).
var middlewareFields = map[string]string{
	"addPrefix": "prefix", "replacePath": "path", "replacePathRegex": "regex replacement",
	"stripPrefix": "prefixes* forceSlash?", "stripPrefixRegex": "regex*",
	"redirectScheme": "scheme port permanent?", "redirectRegex": "regex replacement permanent?",
	"basicAuth": "realm headerField removeHeader?", "chain": "",
	"forwardAuth": `address trustForwardHeader? authResponseHeaders* authResponseHeadersRegex authRequestHeaders* addAuthCookiesToResponse*
		forwardBody? maxBodySize# maxResponseBodySize# preserveRequestMethod? preserveLocationHeader? headerField tls.insecureSkipVerify?`,
	"ipAllowList": "sourceRange* ipStrategy.depth# ipStrategy.excludedIPs*", "ipWhiteList": "sourceRange* ipStrategy.depth# ipStrategy.excludedIPs*",
	"rateLimit": "average# burst# period sourceCriterion.requestHeaderName sourceCriterion.requestHost?",
	"buffering": "maxRequestBodyBytes# memRequestBodyBytes# maxResponseBodyBytes# memResponseBodyBytes# retryExpression",
	"headers": `customRequestHeaders% customResponseHeaders% accessControlAllowOriginList* accessControlAllowMethods* accessControlAllowHeaders*
		accessControlExposeHeaders* accessControlAllowCredentials? accessControlMaxAge# addVaryHeader? stsSeconds# stsIncludeSubdomains? stsPreload?
		forceSTSHeader? frameDeny? contentTypeNosniff? browserXssFilter? sslRedirect? sslTemporaryRedirect? sslHost sslForceHost? hostsProxyHeaders*
		customFrameOptionsValue customBrowserXSSValue contentSecurityPolicy contentSecurityPolicyReportOnly publicKey referrerPolicy
		permissionsPolicy featurePolicy isDevelopment?`,
	"compress": "excludedContentTypes* includedContentTypes* minResponseBodyBytes# encodings* defaultEncoding",
	"retry":    "attempts# initialInterval", "contentType": "autoDetect?", "circuitBreaker": "expression checkPeriod fallbackDuration recoveryDuration",
}

// middleware returns the name of a Middleware, and adds it if the labels define it. One that is not understood in full is
// left out, which closes its routes.
func (k *traefik) middleware(where, ref string) string {
	own := strings.TrimSuffix(ref, "@docker")
	short, _, _ := strings.Cut(ref, "@")
	name := k.name("Middleware", own, short)
	if k.middlewares[own] == nil {
		k.warn(where, "routes with %s are closed until there is a Middleware %s in the namespace %s", ref, name, k.result.Namespace)
		return name
	}
	if k.visited[own] {
		return name
	}
	k.visited[own] = true
	item := k.middlewares[own]
	s, spec := maps.Clone(item.settings), object{}
	for _, kind := range sorted(middlewareFields) {
		prefix := strings.ToLower(kind)
		isOn := s.take(prefix) == "true"
		if fields := append(k.specialFields(kind, name, item.owner, s), takeFields(s, prefix+".", strings.Fields(middlewareFields[kind]))...); isOn || len(fields) > 0 {
			spec = append(spec, kind, &fields)
		}
	}
	if len(s) > 0 || len(spec) != 2 {
		k.warn(where, "routes with %s are closed, because Skiff does not understand it (%s)", ref, strings.Join(sorted(s), ", "))
		return name
	}
	k.add(traefikAPI, "Middleware", name, nil, "spec", spec)
	return name
}

// specialFields translates what has another form in an object than in a label.
func (k *traefik) specialFields(kind, name string, owner *service, s settings) object {
	switch where := owner.where + ".labels"; {
	case kind == "chain" && s["chain.middlewares"] != "":
		return object{"middlewares", mapped(list(s.take("chain.middlewares")), func(ref string) object { return nameOf(k.middleware(where, ref)) })}
	case kind == "basicAuth" && s["basicauth.users"] != "":
		secret := k.name("Secret", "middleware "+name, name+"-users")
		k.addData(&service{}, "Secret", secret, nil, map[string]string{"users": strings.Join(list(s.take("basicauth.users")), "\n") + "\n"})
		return object{"secret", secret}
	case kind == "forwardAuth" && s["forwardauth.address"] != "":
		s["forwardauth.address"] = k.authAddress(s["forwardauth.address"])
	}
	return nil
}

// authAddress replaces the name of one of the project's services by that of a Service with the port.
func (k *traefik) authAddress(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return address
	}
	number, err := strconv.ParseUint(u.Port(), 10, 16)
	if err != nil {
		number = map[string]uint64{"http": 80, "https": 443}[u.Scheme]
	}
	for _, name := range sorted(k.services) {
		if s := k.services[name]; number > 0 && (u.Hostname() == name || u.Hostname() == k.containerName(s)) {
			u.Host = fmt.Sprintf("%s.%s.svc:%d", k.serviceFor(s.pod, int(number)), k.result.Namespace, number)
			return u.String()
		}
	}
	return address
}

// takeFields removes the settings that are among some fields, and have valid values.
func takeFields(s settings, prefix string, fields []string) (o object) {
	nested := map[string][]string{}
	for _, field := range fields {
		if outer, inner, ok := strings.Cut(field, "."); ok {
			nested[outer] = append(nested[outer], inner)
			continue
		}
		name := strings.TrimRight(field, "?#*%")
		if value := takeValue(s, prefix+strings.ToLower(name), field[len(name):]); value != nil {
			o = append(o, name, value)
		}
	}
	for _, name := range sorted(nested) {
		if inner := takeFields(s, prefix+strings.ToLower(name)+".", nested[name]); len(inner) > 0 {
			o = append(o, name, inner)
		}
	}
	return o
}

func takeValue(s settings, key, form string) (value any) {
	if form == "%" {
		headers := map[string]string{}
		for _, full := range sorted(s) {
			if name, ok := strings.CutPrefix(full, key+"."); ok {
				headers[name], value = s.take(full), headers
			}
		}
		return value
	}
	text, ok := s[key]
	var err error
	switch form {
	case "?":
		value, err = strconv.ParseBool(text)
	case "#":
		value, err = strconv.ParseInt(text, 10, 64)
	case "*":
		value = list(text)
	default:
		value = text
	}
	if !ok || err != nil {
		return nil
	}
	delete(s, key)
	return value
}
