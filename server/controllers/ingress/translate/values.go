package translate

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"skiff/internal/protocol/ingressconfig"
)

// The errors of these parsers follow the quoted value in a sentence.

func parseBool(text string) (bool, error) {
	b, err := strconv.ParseBool(text)
	if err != nil {
		return false, errors.New("is neither true nor false")
	}
	return b, nil
}

func parseSeconds(text string) (time.Duration, error) {
	n, err := strconv.ParseUint(strings.TrimSuffix(text, "s"), 10, 31)
	if err != nil {
		return 0, errors.New("is not a number of seconds")
	}
	return time.Duration(n) * time.Second, nil
}

// parseSize accepts nginx's sizes, such as 512, 100k, 8m and 1G.
func parseSize(text string) (int64, error) {
	shift := 10 * (1 + strings.IndexByte("kmg", strings.ToLower(text[len(text)-1:])[0]))
	if shift > 0 {
		text = text[:len(text)-1]
	}
	n, err := strconv.ParseUint(text, 10, 63-shift)
	if err != nil {
		return 0, errors.New("is not a size like 8m")
	}
	return int64(n) << shift, nil
}

func parseProtocol(text string) (*ingressconfig.Protocol, error) {
	p, ok := map[string]ingressconfig.Protocol{
		"HTTP": ingressconfig.HTTP, "HTTPS": ingressconfig.HTTPS, "GRPC": ingressconfig.H2C, "GRPCS": ingressconfig.H2,
	}[strings.ToUpper(text)]
	if !ok {
		return nil, errors.New("is not one of HTTP, HTTPS, GRPC and GRPCS")
	}
	return &p, nil
}

func parseRedirectStatus(text string) (int, error) {
	if n, err := strconv.Atoi(text); err == nil && n >= 300 && n <= 308 {
		return n, nil
	}
	return 0, errors.New("is not a status from 300 to 308")
}

var errVariables = errors.New("has nginx variables, which are not supported")

// parseRedirect accepts a URL. Of nginx's variables, it knows $request_uri directly after the host.
func parseRedirect(text string) (*ingressconfig.Redirect, error) {
	text, keepPath := strings.CutSuffix(text, "$request_uri")
	u, err := url.Parse(text)
	switch {
	case strings.Contains(text, "$") || err == nil && keepPath && strings.Trim(u.Path, "/")+u.RawQuery != "":
		return nil, errVariables
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return nil, errors.New("is not a URL like https://example.com/")
	case !keepPath:
		return &ingressconfig.Redirect{Location: text}, nil
	}
	port, _ := strconv.ParseUint(u.Port(), 10, 16) // 0 without a port
	return &ingressconfig.Redirect{Scheme: u.Scheme, Host: u.Hostname(), Port: uint16(port)}, nil
}

func parsePath(text string) (string, error) {
	if !strings.HasPrefix(text, "/") || !httpguts.ValidHeaderFieldValue(text) {
		return "", errors.New("is not a path")
	}
	return text, nil
}

func parseRewriteTarget(text string) (string, error) {
	switch rest := groupReference.ReplaceAllString(text, ""); {
	case strings.Contains(rest, "$"):
		return "", errVariables
	case strings.Count(text, "$") > 9: // each one copies the path
		return "", errors.New("has more than nine references")
	case strings.Contains(text, "://") || strings.ContainsAny(text, " \t#") || !httpguts.ValidHeaderFieldValue(text):
		return "", errors.New("is not a path")
	}
	return text, nil
}

func parseHost(text string) (string, error) {
	if !httpguts.ValidHostHeader(text) || strings.Contains(text, "$") {
		return "", errors.New("is not a host name")
	}
	return text, nil
}

func parseToken(text string) (string, error) {
	if !httpguts.ValidHeaderFieldName(text) {
		return "", errors.New("is not a valid name")
	}
	return text, nil
}

func parseHeaderValue(text string) (string, error) {
	if !httpguts.ValidHeaderFieldValue(text) {
		return "", errors.New("has control characters")
	}
	return text, nil
}

// parseList accepts values for a header that are separated by commas.
func parseList(text string) (values []string, err error) {
	for value := range strings.SplitSeq(text, ",") {
		if value = strings.TrimSpace(value); value != "" {
			values = append(values, value)
		}
	}
	_, err = parseHeaderValue(strings.Join(values, ","))
	return values, err
}

var errRanges = errors.New("is not a comma-separated list of addresses and CIDRs, like 10.0.0.0/8,192.0.2.1")

// parseRanges accepts a list of CIDRs and addresses.
func parseRanges(text string) (ranges []netip.Prefix, err error) {
	values, _ := parseList(text) // each one is checked
	for _, value := range values {
		p, err := netip.ParsePrefix(value)
		if a, addrErr := netip.ParseAddr(value); addrErr == nil {
			p, err = a.Prefix(a.BitLen())
		}
		if err != nil || p.Addr().Is4In6() { // clients never have such an address
			return nil, errRanges
		}
		ranges = append(ranges, p.Masked())
	}
	if len(ranges) == 0 {
		return nil, errRanges
	}
	return ranges, nil
}

// PasswordsKey is the key of the htpasswd file in a Secret.
const PasswordsKey = "auth"

// passwordHash matches the supported hashes. It limits the cost of bcrypt to 12, and the rounds of SHA-crypt to five digits,
// because anyone can make a node compute them.
var passwordHash = regexp.MustCompile(`^(\$(apr1|1)\$[^$]*\$[^$]+|\$2[aby]\$(0[4-9]|1[0-2])\$[^$]+|\$[56]\$(rounds=[0-9]{1,5}\$)?[^$=]*\$[^$]+|\{S?SHA\}.+)$`)

func checkPasswords(file string) error {
	if strings.TrimSpace(file) == "" {
		return errors.New("it is missing or empty")
	}
	for n, line := range strings.Split(file, "\n") {
		line = strings.TrimSpace(line)
		if _, hash, _ := strings.Cut(line, ":"); line != "" && line[0] != '#' && !passwordHash.MatchString(hash) {
			return fmt.Errorf("line %d is not a user name and a hash from htpasswd -B (with a cost of at most 12), -m, -2, -5 or -s", n+1)
		}
	}
	return nil
}
