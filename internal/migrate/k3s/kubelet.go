package k3s

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// kubeletConfigurations returns the user's files with a KubeletConfiguration, of which later ones win.
func (n *Node) kubeletConfigurations() (files []string) {
	if path := n.Settings.argument(kubeletArg, "config"); path != "" {
		files = append(files, path)
	}
	for _, dir := range []string{n.Settings.argument(kubeletArg, "config-dir"), filepath.Join(n.DataDir, "agent/etc/kubelet.conf.d")} {
		if dir != "" {
			found, _ := filepath.Glob(filepath.Join(dir, "*.conf")) // a name that is no pattern has no such files
			files = append(files, found...)
		}
	}
	// k3s writes its defaults there, and a copy of the first file.
	return slices.DeleteFunc(files, func(path string) bool {
		return filepath.Base(path) == "00-k3s-defaults.conf" || filepath.Base(path) == "10-cli-config.conf"
	})
}

// kubeletFiles treats each field of the user's KubeletConfigurations like its flag.
func (p *Plan) kubeletFiles() {
	flags := flagsOf(kubeletArg)
	for _, path := range p.node.kubeletConfigurations() {
		var fields map[string]any
		text, err := os.ReadFile(path)
		if err == nil {
			err = yaml.Unmarshal(text, &fields)
		}
		if err != nil {
			p.errs = append(p.errs, fmt.Errorf("%s: %w", path, err))
		}
		for _, field := range slices.Sorted(maps.Keys(fields)) {
			values := fieldValues(field, fields[field])
			if field == "apiVersion" || field == "kind" || len(values) == 0 {
				continue
			}
			s := Setting{flagOfField(field), []string{strings.Join(values, ",")}, path}
			k, known := flags.find(s.Key)
			if !known {
				k = lost(field, secret, "Skiff has no such setting")
			}
			if field == "staticPodPath" {
				p.staticPods = s.value()
			}
			p.apply(k, field+": ", s)
		}
	}
}

// flagOfField returns the kubelet's flag for a field. Most have the same words.
func flagOfField(field string) string {
	var words []rune
	for i, r := range field {
		if r >= 'A' && r <= 'Z' && i > 0 && field[i-1] >= 'a' {
			words = append(words, '-')
		}
		words = append(words, r)
	}
	return cmp.Or(map[string]string{
		"cpuCFSQuota": "cpu-cfs-quota", "podPidsLimit": "pod-max-pids", "memorySwap": "memory-swap-behavior",
		"imageGCHighThresholdPercent": "image-gc-high-threshold", "imageGCLowThresholdPercent": "image-gc-low-threshold",
		"imageMinimumGCAge": "minimum-image-ttl-duration", "imageMaximumGCAge": "image-maximum-gc-age", "staticPodPath": "pod-manifest-path",
		"authentication": "anonymous-auth", "authorization": "authorization-mode", "serverTLSBootstrap": "rotate-server-certificates",
		"makeIPTablesUtilChains": "make-iptables-util-chains", "eventRecordQPS": "event-qps", "registryPullQPS": "registry-qps",
		"kubeAPIQPS": "kube-api-qps", "kubeAPIBurst": "kube-api-burst", "logging": "logging-format",
	}[field], strings.ToLower(string(words)))
}

// fieldValues returns the value of a field in the syntax of its flag.
func fieldValues(field string, value any) (values []string) {
	if elements, ok := value.([]any); ok {
		for _, e := range elements {
			values = append(values, fieldValues(field, e)...)
		}
		return values
	}
	m, ok := value.(map[string]any)
	text := func(key string) string { return strings.Join(fieldValues("", m[key]), ",") }
	switch {
	case !ok:
		return texts(value)
	case field == "memorySwap":
		return texts(m["swapBehavior"])
	case field == "registerWithTaints":
		return []string{text("key") + "=" + text("value") + ":" + text("effect")}
	case field == "shutdownGracePeriodByPodPriority":
		return []string{text("priority") + "=" + text("shutdownGracePeriodSeconds") + "s"}
	case field == "reservedMemory":
		return []string{text("numaNode") + ":" + text("limits")}
	}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, key+"="+text(key))
	}
	return values
}
