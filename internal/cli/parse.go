package cli

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"skiff/agent/kubelet"
	"skiff/agent/node"
	"skiff/internal/network/tlsconfig"
	"skiff/internal/tracing"
	"skiff/proxy/overlay"
	"skiff/server/auth/audit"
	"skiff/server/backup"
	"skiff/server/config"
	"skiff/server/controllers/loadbalancer"
)

// parser reads typed values from a command's flags and collects the errors, so that
// the user sees all of them at once.
type parser struct {
	*cli.Context
	errs []error
}

func (p *parser) badf(flag, format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf(flag+": "+format, args...))
}

// err returns all errors as one usageError.
func (p *parser) err() error {
	if err := errors.Join(p.errs...); err != nil {
		return usageError{err}
	}
	return nil
}

// list returns the flag's values except for empty ones, which come from empty variables.
func (p *parser) list(flag string) []string {
	return slices.DeleteFunc(p.StringSlice(flag), func(s string) bool { return s == "" })
}

func (p *parser) pools(flag string) loadbalancer.Pools {
	pools, errs := loadbalancer.ParsePools(p.list(flag))
	for _, err := range errs {
		p.badf(flag, "%w", err)
	}
	return pools
}

// nodeName returns the name of the node in lower case, like upstream's kubelet.
func (p *parser) nodeName() string { return strings.ToLower(p.String("node-name")) }

// left returns the names of the flags that are not set.
func (p *parser) left() []string {
	set := p.FlagNames() // IsSet would go through all flags for each of them
	return slices.DeleteFunc(flagNames(p.Command.Flags), func(name string) bool { return slices.Contains(set, name) })
}

// flags returns the values of all flags, except for secrets.
func (p *parser) flags() map[string]string {
	values := map[string]string{}
	for _, name := range flagNames(p.Command.Flags) {
		switch value := p.Value(name).(type) {
		case cli.StringSlice:
			values[name] = strings.Join(p.list(name), ",")
		default:
			values[name] = fmt.Sprint(value)
		}
		if secretFlag(name) {
			delete(values, name)
		}
	}
	return values
}

// secretFlag reports whether a flag's value is itself a secret, and not the name of a
// file with one.
func secretFlag(name string) bool {
	for _, end := range []string{"token", "key", "secret", "password", "passphrase", "dns-webhook", "notify", "notify-heartbeat"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return false
}

// addr returns the flag's address, or the zero Addr if the flag is empty.
func (p *parser) addr(flag string) netip.Addr {
	if s := p.String(flag); s != "" {
		a, _ := p.parseAddr(flag, s)
		return a
	}
	return netip.Addr{}
}

func (p *parser) parseAddr(flag, s string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(s)
	if err != nil {
		p.badf(flag, "invalid IP address %q", s)
	}
	return a.Unmap(), err == nil
}

func (p *parser) addrs(flag string) (list []netip.Addr) {
	for _, s := range p.list(flag) {
		if a, ok := p.parseAddr(flag, s); ok {
			list = append(list, a)
		}
	}
	return list
}

func (p *parser) prefixes(flag string) (list []netip.Prefix) {
	for _, s := range p.list(flag) {
		prefix, err := netip.ParsePrefix(s)
		if err != nil {
			p.badf(flag, "invalid address range %q; use one like 10.42.0.0/16", s)
			continue
		}
		list = append(list, prefix)
	}
	return list
}

func (p *parser) port(flag string) int {
	s := p.String(flag)
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil || n == 0 {
		p.badf(flag, "invalid port %q, expected 1 to 65535", s)
	}
	return int(n)
}

func (p *parser) duration(flag string) time.Duration {
	s := p.String(flag)
	d, err := time.ParseDuration(s)
	if err != nil || d <= 0 {
		p.badf(flag, "invalid duration %q; use one like 40s or 2m", s)
	}
	return d
}

// seconds returns the flag's whole number of seconds.
func (p *parser) seconds(flag string) *int64 {
	s := p.String(flag)
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil || n < 0 {
		p.badf(flag, "invalid number of seconds %q; use one like 300", s)
	}
	return &n
}

// number returns the flag's whole number.
func (p *parser) number(flag string) int {
	n, err := strconv.Atoi(p.String(flag))
	if err != nil {
		p.badf(flag, "%q is not a whole number", p.String(flag))
	}
	return n
}

func (p *parser) fraction(flag string) float64 {
	x, err := strconv.ParseFloat(p.String(flag), 64)
	if err != nil {
		p.badf(flag, "%q is not a number", p.String(flag))
	}
	return x
}

// pause returns the flag's duration, which may be 0.
func (p *parser) pause(flag string) time.Duration {
	if s := p.String(flag); s == "" || s == "0" {
		return 0
	}
	return p.duration(flag)
}

func (p *parser) tls() tlsconfig.Options {
	o, err := tlsconfig.Parse(p.String("tls-min-version"), p.list("tls-cipher-suites"))
	if err != nil {
		p.errs = append(p.errs, err)
	}
	return o
}

func (p *parser) backup() backup.Options {
	return backup.Options{
		To: p.String(flagBackupTo), S3: bucketAccess(p.Context), Interval: p.pause("backup-interval"), Keep: p.number("backup-keep"),
		PassphraseFile: p.String("backup-passphrase-file"), Volumes: p.volumeBackups(),
	}
}

func (p *parser) audit() audit.Config {
	return audit.Config{
		Path: p.String("audit-log-path"), PolicyFile: p.String("audit-policy-file"), Format: p.String("audit-log-format"),
		MaxSize: p.number("audit-log-maxsize"), MaxBackups: p.number("audit-log-maxbackup"), MaxAge: p.number("audit-log-maxage"),
		Compress: p.Bool("audit-log-compress"),
		Webhook: audit.WebhookConfig{
			ConfigFile: p.String("audit-webhook-config-file"),
			BufferSize: p.number("audit-webhook-batch-buffer-size"), MaxBatchSize: p.number("audit-webhook-batch-max-size"),
			MaxBatchWait: p.duration("audit-webhook-batch-max-wait"), InitialBackoff: p.duration("audit-webhook-initial-backoff"),
		},
	}
}

// bucketAccess returns the endpoint and credentials of the S3 server for backups.
func bucketAccess(c *cli.Context) backup.S3 {
	return backup.S3{
		Endpoint: c.String("backup-s3-endpoint"), Region: c.String("backup-s3-region"),
		AccessKey: c.String("backup-s3-access-key"), SecretKey: c.String("backup-s3-secret-key"),
	}
}

// log validates the flags that setUpLog reads.
func (p *parser) log() {
	if _, err := logLevel(p.String("log-level")); err != nil {
		p.badf("log-level", "%w", err)
	}
	if _, err := logHandler(p.String("log-format")); err != nil {
		p.badf("log-format", "%w", err)
	}
}

func (p *parser) node() node.Options {
	return node.Options{
		ContainerRuntimeEndpoint: p.String("container-runtime-endpoint"),
		ContainerdSocket:         p.containerdSocket("containerd-socket"),
		NRISocket:                p.containerdSocket("nri-socket"),
		CNI:                      p.cni(),
		Interface:                p.nodeInterface(),
		MTU:                      p.mtu(),
		NoMasquerade:             p.prefixes("non-masquerade-cidr"),
		Labels:                   p.labels("node-label"),
		Taints:                   p.taints("node-taint"),
		Cloud:                    p.cloud(),
		Volumes:                  p.volumes(),
		Kubelet:                  p.kubelet(),
		Traces:                   p.traces(),
	}
}

func (p *parser) traces() *tracing.Exporter {
	traces, err := tracing.Load(p.String("tracing-config-file"))
	if err != nil {
		p.badf("tracing-config-file", "%w", err)
	}
	return traces
}

func (p *parser) cni() node.CNIDirs {
	dirs := node.CNIDirs{Conf: filepath.Clean(p.String("cni-conf-dir")), Bin: p.directories("cni-bin-dir")}
	if !filepath.IsAbs(dirs.Conf) {
		p.badf("cni-conf-dir", "%q is not an absolute path", p.String("cni-conf-dir"))
	}
	return dirs
}

func (p *parser) nodeInterface() string {
	name := p.String("node-interface")
	switch {
	case len(name) > 15 || strings.ContainsAny(name, "/: \t,"):
		p.badf("node-interface", "%q cannot be the name of an interface, see `ip link`", name)
	case name != "" && len(p.list("node-ip")) > 0:
		p.badf("node-interface", "has no effect together with node-ip, set only one of them")
	}
	return name
}

func (p *parser) cloud() kubelet.CloudConfig {
	provider := p.String("cloud-provider")
	if provider != "" && provider != "external" {
		p.badf("cloud-provider", "unknown provider %q; use external, and install the cloud's controller manager", provider)
	}
	return kubelet.CloudConfig{External: provider == "external", ProvidedIPs: len(p.list("node-ip")) > 0}
}

// directories returns the flag's values, which must be absolute paths.
func (p *parser) directories(flag string) []string {
	dirs := p.list(flag)
	for i, dir := range dirs {
		if !filepath.IsAbs(dir) {
			p.badf(flag, "%q is not an absolute path", dir)
		}
		dirs[i] = filepath.Clean(dir)
	}
	return dirs
}

// maxSocketPath is the longest path of a socket, in bytes.
const maxSocketPath = 107

// containerdSocket returns the path of a socket that the embedded containerd creates.
func (p *parser) containerdSocket(flag string) string {
	path := p.String(flag)
	switch {
	case path == "":
	case !filepath.IsAbs(path) || len(path) > maxSocketPath:
		p.badf(flag, "invalid path %q, expected an absolute path with at most %d bytes", path, maxSocketPath)
	case p.String("container-runtime-endpoint") != "":
		p.badf(flag, "there is no embedded containerd with container-runtime-endpoint; use the socket of that runtime")
	case flag != "containerd-socket" && path == p.String("containerd-socket"):
		p.badf(flag, "is the same as containerd-socket, choose another path")
	}
	return path
}

// mtu returns the MTU, 0 for the default. The node checks at its start whether it fits the network.
func (p *parser) mtu() int {
	text := p.String("mtu")
	if text == "" {
		return 0
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < overlay.MinMTU || n > 65535 {
		p.badf("mtu", "invalid MTU %q, expected %d to 65535; omit it for the default", text, overlay.MinMTU)
	}
	return n
}

func (p *parser) labels(flag string) map[string]string {
	labels := map[string]string{}
	for _, s := range p.list(flag) {
		key, value, ok := strings.Cut(s, "=")
		if !ok {
			p.badf(flag, "%q has no =; use KEY=VALUE", s)
			continue
		}
		if msgs := validation.IsQualifiedName(key); len(msgs) > 0 {
			p.badf(flag, "invalid label key %q: %s", key, msgs[0])
		}
		if msgs := validation.IsValidLabelValue(value); len(msgs) > 0 {
			p.badf(flag, "invalid label value %q: %s", value, msgs[0])
		}
		if config.ReservedLabel(key) {
			p.badf(flag, "a node may not set the label %s on itself; once it has joined, run: skiff kubectl label node NAME %s", key, s)
		}
		labels[key] = value
	}
	return labels
}

func (p *parser) taints(flag string) (taints []corev1.Taint) {
	for _, s := range p.list(flag) {
		t, err := parseTaint(s)
		if err != nil {
			p.badf(flag, "%w", err)
			continue
		}
		taints = append(taints, t)
	}
	return taints
}

// parseTaint reads KEY=VALUE:EFFECT or KEY:EFFECT.
func parseTaint(s string) (corev1.Taint, error) {
	keyValue, effect, ok := strings.Cut(s, ":")
	if !ok {
		return corev1.Taint{}, fmt.Errorf("%q has no effect; use KEY=VALUE:EFFECT", s)
	}
	key, value, _ := strings.Cut(keyValue, "=")
	t := corev1.Taint{Key: key, Value: value, Effect: corev1.TaintEffect(effect)}
	if msgs := validation.IsQualifiedName(key); len(msgs) > 0 {
		return t, fmt.Errorf("invalid taint key %q: %s", key, msgs[0])
	}
	if msgs := validation.IsValidLabelValue(value); len(msgs) > 0 {
		return t, fmt.Errorf("invalid taint value %q: %s", value, msgs[0])
	}
	switch t.Effect {
	case corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute:
		return t, nil
	default:
		return t, fmt.Errorf("unknown taint effect %q, expected NoSchedule, PreferNoSchedule or NoExecute", effect)
	}
}
