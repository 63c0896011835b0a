package k3s

import (
	"encoding/json"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// defaults makes explicit what k3s does without a setting, where Skiff would do something else, or might later.
func (p *Plan) defaults() {
	p.byDefault("the node's name", "node-name", p.node.Name, vital, "")
	p.byDefault("containers have no seccomp profile", "seccomp-default", "false", 0, "remove it for more protection, and check that your applications work")
	p.byDefault("pods have no limit for processes", "pod-max-pids", "-1", 0, "remove it for more protection")
	if !slices.ContainsFunc(p.values("kube-reserved"), func(v string) bool { return strings.HasPrefix(v, "memory=") }) && p.Config["reserved-memory"] == nil {
		p.begin("pods can request all memory", sourceDefault, 0)
		p.last().became = []assignment{{"kube-reserved", "memory=0"}} // set would replace the other resources
		p.update("kube-reserved")
		p.say(Kept, "so that all pods still fit; remove it to keep memory free for Skiff")
	}
	p.credentialProviders()
	if !p.node.Agent {
		p.ranges()
		p.traefik()
		p.certificateNames()
	}
}

// byDefault sets a key that has no value yet.
func (p *Plan) byDefault(what, key, value string, t trait, note string) {
	if p.Config[key] == nil {
		p.begin(what, sourceDefault, t)
		p.setSame(Setting{Key: key, Values: []string{value}})
		p.say(Kept, note)
	}
}

// credentialProviders follows k3s, which uses plugins if both their folder and their configuration exist.
func (p *Plan) credentialProviders() {
	const dirKey, configKey = "image-credential-provider-bin-dir", "image-credential-provider-config"
	dir, config := p.node.path("/var/lib/rancher/credentialprovider/bin"), p.node.path("/var/lib/rancher/credentialprovider/config.yaml")
	if (p.Config[dirKey] != nil || exists(dir)) && (p.Config[configKey] != nil || exists(config)) {
		p.byDefault("the folder of credential providers", dirKey, dir, file, "")
		p.byDefault("the configuration of credential providers", configKey, config, file, "")
	}
}

func (p *Plan) ranges() {
	pods, services := "10.42.0.0/16", "10.43.0.0/16"
	flannel, _ := os.ReadFile(filepath.Join(p.node.DataDir, "agent/etc/flannel/net-conf.json")) // it only tells where node-ip does not
	if ips := p.values("node-ip"); len(ips) > 0 && strings.Contains(ips[0], ":") || strings.Contains(string(flannel), `"EnableIPv4": false`) {
		pods, services = "fd00:42::/56", "fd00:43::/112"
	}
	p.byDefault("the range of pods", "cluster-cidr", pods, vital, "")
	p.byDefault("the range of Services", "service-cidr", services, vital, "")
	routed := slices.ContainsFunc(p.values("cluster-cidr"), func(text string) bool {
		r, err := netip.ParsePrefix(text)
		return err == nil && r.Addr().Is6() && !r.Addr().IsPrivate()
	})
	if routed && !p.node.Settings.Bool("flannel-ipv6-masq") && p.node.Settings.Get("flannel-backend") != "none" {
		p.byDefault("IPv6 is not masqueraded", "non-masquerade-cidr", "::/0", 0, "set this on agents too")
	}
}

func (p *Plan) traefik() {
	if slices.Contains(p.values("disable"), "ingress") || exists(filepath.Join(p.node.manifestsDir(), "traefik.yaml.skip")) {
		return
	}
	p.begin("Traefik is installed", sourceDefault, 0)
	p.set("enable", "traefik")
	p.say(Kept, "Skiff's own proxy serves its routes")
}

// certificateNames keeps the names that k3s's certificate has without a setting. k3s never removes one, so kubeconfigs
// may rely on a tls-san of long ago.
func (p *Plan) certificateNames() {
	var stored struct {
		Metadata struct{ Annotations map[string]string }
	}
	path := filepath.Join(p.node.TLSDir(), "dynamic-cert.json")
	if text, err := os.ReadFile(path); err != nil || json.Unmarshal(text, &stored) != nil {
		return
	}
	have := append(p.values("tls-san"), "localhost", "127.0.0.1", "::1", "kubernetes", p.node.Name)
	for _, text := range p.values("service-cidr") {
		if r, err := netip.ParsePrefix(text); err == nil {
			have = append(have, r.Masked().Addr().Next().String())
		}
	}
	var names []string
	for _, key := range slices.Sorted(maps.Keys(stored.Metadata.Annotations)) {
		name := stored.Metadata.Annotations[key]
		if strings.HasPrefix(key, "listener.cattle.io/cn-") && !slices.Contains(have, name) && !strings.HasPrefix(name, "kubernetes.default") {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		p.begin("further names in the API's certificate", path, 0)
		p.set("tls-san", names...)
	}
}
