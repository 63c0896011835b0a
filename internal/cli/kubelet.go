package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/component-helpers/node/util/sysctl"

	"skiff/agent/kubelet"
	"skiff/agent/kubelet/image"
	"skiff/agent/kubelet/image/provider"
	"skiff/agent/kubelet/nodeshutdown"
)

const (
	flagPodMaxPIDs     = "pod-max-pids"
	flagVerifyImages   = "image-pull-credentials-verification-policy"
	flagImageAllowlist = "preloaded-images-verification-allowlist"
	flagProviderConfig = "image-credential-provider-config"
	flagProviderBinDir = "image-credential-provider-bin-dir"
	flagMaxPods        = "max-pods"
	flagLogMaxSize     = "container-log-max-size"
	flagLogMaxFiles    = "container-log-max-files"
	flagUnsafeSysctls  = "allowed-unsafe-sysctls"
	flagResolvConf     = "resolv-conf"
)

// kubeletFlags returns the flags that have the same names as upstream's kubelet flags or
// configuration fields.
func kubeletFlags() []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.BoolFlag{Name: "seccomp-default", Value: true, Usage: "use the runtime's default seccomp profile for containers that do not set one", EnvVars: env("seccomp-default")},
		stringFlag(flagPodMaxPIDs, strconv.Itoa(kubelet.DefaultPodMaxPIDs), "maximum number of processes and threads in a pod, -1 for no limit"),
		stringFlag(flagVerifyImages, string(image.NeverVerifyPreloadedImages), "images already on the node for which a pod still needs credentials: "+image.PolicyNames()),
		listFlag(flagImageAllowlist, "repository whose images every pod may use, REGISTRY/PATH or REGISTRY/PATH/*, with the policy "+string(image.NeverVerifyAllowlistedImages)),
		stringFlag(flagProviderConfig, "", "file with a CredentialProviderConfig: plugins that get credentials for registries"),
		stringFlag(flagProviderBinDir, "", "directory with the executables of these plugins"),
		stringFlag(flagMaxPods, strconv.Itoa(kubelet.DefaultMaxPods), "maximum number of pods on this node"),
		listFlag(flagUnsafeSysctls, "sysctl that pods may set in addition to the safe ones: NAME, or PREFIX*"),
		&cli.BoolFlag{Name: "cpu-cfs-quota", Value: true, Usage: "enforce the CPU limits of containers", EnvVars: env("cpu-cfs-quota")},
		stringFlag(flagLogMaxSize, resource.NewQuantity(kubelet.DefaultLogMaxSize, resource.BinarySI).String(), "size at which a container's log is rotated"),
		stringFlag(flagLogMaxFiles, strconv.Itoa(kubelet.DefaultLogMaxFiles), "how many files of a container's log to keep, 2 or more"),
		stringFlag(flagResolvConf, "", "file with the upstream DNS servers and search domains for pods (default: /etc/resolv.conf)"),
	}, reservedFlags(), policyFlags(), evictionFlags(), shutdownFlags())
}

func (p *parser) kubelet() kubelet.Options {
	k := kubelet.Options{
		SeccompDefault:    p.Bool("seccomp-default"),
		PodMaxPIDs:        int64(p.number(flagPodMaxPIDs)),
		NoCPULimits:       !p.Bool("cpu-cfs-quota"),
		MaxPods:           p.number(flagMaxPods),
		LogMaxSize:        p.logSize(),
		LogMaxFiles:       p.number(flagLogMaxFiles),
		ResolvConf:        p.resolvConf(),
		ImageVerification: image.Verification{Policy: image.Policy(p.String(flagVerifyImages)), Allowlist: p.list(flagImageAllowlist)},
	}
	if k.PodMaxPIDs == 0 || k.PodMaxPIDs < -1 {
		p.badf(flagPodMaxPIDs, "invalid limit %d, expected 1 or more, or -1 for no limit", k.PodMaxPIDs)
	}
	if k.MaxPods < 1 {
		p.badf(flagMaxPods, "invalid limit %d, expected 1 or more", k.MaxPods)
	}
	if k.LogMaxFiles < 2 {
		p.badf(flagLogMaxFiles, "invalid number %d, expected 2 or more", k.LogMaxFiles)
	}
	for _, s := range p.list(flagUnsafeSysctls) {
		ns, name, prefix := sysctl.GetNamespace(s)
		if ns == sysctl.UnknownNamespace {
			p.badf(flagUnsafeSysctls, "%s is not namespaced, so it would change the whole box", s)
		}
		if prefix {
			name += "*"
		}
		k.AllowedUnsafeSysctls = append(k.AllowedUnsafeSysctls, name)
	}
	if err := k.ImageVerification.ValidatePolicy(); err != nil {
		p.badf(flagVerifyImages, "%w", err)
	}
	if err := k.ImageVerification.ValidateAllowlist(); err != nil {
		p.badf(flagImageAllowlist, "%w", err)
	}
	k.CredentialProviders = p.credentialProviders()
	p.reserved(&k)
	p.policies(&k)
	p.freeResources(&k)
	k.Shutdown = nodeshutdown.New(p.shutdownPeriods())
	return k
}

func (p *parser) credentialProviders() *provider.Providers {
	config, dir := p.String(flagProviderConfig), p.String(flagProviderBinDir)
	if config == "" && dir == "" {
		return nil
	}
	if config == "" || dir == "" {
		p.badf(flagProviderConfig, "needs --%s, and vice versa", flagProviderBinDir)
		return nil
	}
	providers, err := provider.Load(config, dir)
	if err != nil {
		p.badf(flagProviderConfig, "%w", err)
	}
	return providers
}

// resolvConf accepts a missing file, because the program that writes it may start later. The node reports that as a problem.
func (p *parser) resolvConf() string {
	path := p.String(flagResolvConf)
	if info, err := os.Stat(path); path != "" && !filepath.IsAbs(path) || err == nil && info.IsDir() {
		p.badf(flagResolvConf, "%s is not the absolute path of a file, such as /run/systemd/resolve/resolv.conf", path)
	}
	return path
}

// namespaceMemory returns bytes, 0 for the default.
func (p *parser) namespaceMemory() int64 {
	const flag = "namespace-memory"
	if p.String(flag) == "" {
		return 0
	}
	q, err := resource.ParseQuantity(p.String(flag))
	if err != nil || q.CmpInt64(2<<20) < 0 || q.CmpInt64(1<<50) > 0 {
		p.badf(flag, "invalid size %q; use one like 512Mi, and at least 2Mi", p.String(flag))
	}
	return q.Value()
}

// logSize returns the size in bytes at which logs are rotated.
func (p *parser) logSize() int64 {
	q, err := resource.ParseQuantity(p.String(flagLogMaxSize))
	if err != nil || q.Value() < 1 {
		p.badf(flagLogMaxSize, "invalid size %q; use one like 10Mi", p.String(flagLogMaxSize))
	}
	return q.Value()
}
