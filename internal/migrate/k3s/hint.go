package k3s

import (
	"regexp"
	"slices"
	"strings"
)

// Hint returns the counterpart in Skiff of a flag of k3s, or why there is none. It is "" for flags that k3s does
// not have, and those that Skiff has too. With values, it is about these, as far as it depends on them.
func Hint(name string, values ...string) string {
	flag := longName(strings.TrimSuffix(name, "+"))
	// People who hear that Skiff has the flags of the kubelet and the API server also try the others.
	k, known := slices.Concat(keys(), flagsOf(kubeletArg), flagsOf("kube-apiserver-arg")).find(flag)
	flags := flagsOf(flag)
	switch {
	case known && k.hint == "" && flag != name:
		return "use `--" + flag + "`"
	case flags == nil || len(values) == 0:
		return withoutLinks(k.hint)
	}
	var hints []string
	for _, arg := range arguments(Setting{Values: values}) {
		f, known := flags.find(arg.Key)
		switch {
		case !known:
			hints = append(hints, arg.Key+": Skiff has no such setting")
		case f.hint == "":
			hints = append(hints, "use `--"+arg.Key+" "+strings.Join(arg.Values, ",")+"`")
		default:
			hints = append(hints, arg.Key+": "+f.hint)
		}
	}
	return withoutLinks(strings.Join(hints, "; "))
}

// ValueHint is like Hint, for a flag that both have, with a value that only k3s accepts.
func ValueHint(flag, value string) string {
	var k key
	switch {
	case flag == "disable":
		k, _ = parts().find(value)
	case flag == "overlay" && (value == "wireguard-native" || value == "ipsec"):
		return "use `wireguard`"
	case flag == "datastore-endpoint" && regexp.MustCompile(`^(mysql|postgres(ql)?|sqlite|nats|jetstream):`).MatchString(value):
		return "leave it out: Skiff has its own replicated store, and uses no SQL database"
	case flag == "token" && regexp.MustCompile(`^K10[0-9a-f]{64}::`).MatchString(value):
		return "`skiff token create` on a server prints one of Skiff's"
	}
	return withoutLinks(k.hint)
}

// FlagOf returns the flag that a variable of k3s sets, "" if there is none.
func FlagOf(variable string) string {
	for _, v := range variables() {
		if v.name == variable {
			return v.key
		}
	}
	return ""
}

func withoutLinks(markdown string) string {
	if !strings.Contains(markdown, "](../") {
		return markdown
	}
	return regexp.MustCompile(`\[([^]]*)]\(\.\./[^)]*\)`).ReplaceAllString(markdown, "$1")
}
