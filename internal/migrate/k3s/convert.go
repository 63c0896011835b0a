package k3s

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

func (p *Plan) setSame(s Setting) {
	if p.last().traits&file != 0 {
		s.Values = []string{p.takeNamed(s.value())}
	}
	p.set(s.Key, s.Values...)
}

func sets(key, value string) func(*Plan, Setting) {
	return func(p *Plan, _ Setting) { p.set(key, value) }
}

// component gives each flag of a component its own line.
func (p *Plan) component(s Setting) {
	p.dropLast()
	flags := flagsOf(s.Key)
	for _, arg := range arguments(s) {
		k, known := flags.find(arg.Key)
		if !known {
			k = unknownFlag(arg.Key)
		}
		p.apply(k, s.Key+": "+arg.Key+"=", arg)
	}
}

func (p *Plan) disable(s Setting) {
	p.dropLast()
	for _, name := range s.Values {
		k, known := parts().find(name)
		if !known {
			k = needless(name, 0, "manifests of this name stay behind")
		}
		p.apply(k, s.Key+": ", Setting{name, []string{name}, s.Source})
	}
}

// disables is for parts that k3s turns off on one server, and Skiff in the whole cluster.
func disables(part string) func(*Plan, Setting) {
	return func(p *Plan, _ Setting) {
		if p.node.Settings.Bool("disable-apiserver") {
			p.say(Needless, "this box becomes a server like the others")
			return
		}
		p.set("disable", part)
		p.say(Kept, "this applies to all servers")
	}
}

func (p *Plan) ownPath(Setting) { p.say(Needless, "not needed: Skiff has its own") }

func (p *Plan) ownStore(Setting) { p.say(Needless, "not needed: Skiff has its own store") }

func (p *Plan) joining(Setting) {
	p.say(Needless, "not needed: boxes join Skiff with its own tokens, in the line that the first server prints")
}

// kubeconfig does not let Skiff write k3s's file, because that would take it from its readers.
func (p *Plan) kubeconfig(Setting) {
	p.say(Lost, "Skiff writes "+p.to.ConfigDir+"/kubeconfig.yaml, which only root can read, and does not renew k3s's file; copy Skiff's for other users")
}

func (p *Plan) datastore(Setting) {
	p.say(Lost, "the objects move to Skiff's own store, so backups of this database no longer have them, and high availability needs three servers")
}

func (p *Plan) profiling(Setting) {
	if p.node.Agent {
		p.say(Lost, "only servers have profiles")
		return
	}
	p.set("profiling", "true")
}

func (p *Plan) bindAddress(s Setting) {
	if p.node.Agent {
		p.nodeAPIAddress(s)
		return
	}
	p.setSame(s)
}

func (p *Plan) nodeAPIAddress(s Setting) {
	if !p.node.Agent {
		p.say(Lost, "a server's node has no such setting; port 10250 only serves clients with credentials")
		return
	}
	p.set("node-api-address", s.value())
}

func (p *Plan) kubeletTLS(s Setting) {
	if !p.node.Agent {
		p.say(Needless, "not needed: on a server, the API's setting applies to the whole process")
		return
	}
	p.setSame(s)
}

func (p *Plan) nodeName(Setting) { p.set("node-name", p.node.Name) }

func (p *Plan) nodeIP(s Setting) {
	if addr, err := netip.ParseAddr(s.Values[0]); err == nil && addr.IsUnspecified() {
		p.say(Needless, "not needed: Skiff finds an address of each family of the cluster")
		return
	}
	p.setSame(s)
}

// otherNames keeps the names in a server's certificate, which clients may use.
func (p *Plan) otherNames(s Setting) {
	if !p.node.Agent {
		p.set("tls-san", s.Values...)
	}
	p.say(Lost, "the node and its load balancers only report its own addresses")
}

func (p *Plan) overlay(s Setting) {
	switch s.value() {
	case "none":
		p.set("disable", "pod-network")
		p.say(Kept, "your pod network goes on; if it reaches the API at 127.0.0.1:6444, point it at a server's address first")
	case "wireguard-native", "ipsec":
		p.set("overlay", "wireguard")
	default:
		p.set("overlay", s.value())
	}
}

// flannelConf keeps the backend, on which it depends whether traffic is encrypted.
func (p *Plan) flannelConf(s Setting) {
	var conf struct{ Backend struct{ Type string } }
	text, err := os.ReadFile(s.value())
	if err == nil && yaml.Unmarshal(text, &conf) == nil && conf.Backend.Type != "" && !p.node.Agent {
		p.overlay(Setting{Values: []string{conf.Backend.Type}})
	}
	p.say(Lost, "Skiff has no flannel: only the type of the backend comes along, from the first server")
}

// flannelInterface keeps the traffic of pods on its interface, which may be that of a VPN.
func (p *Plan) flannelInterface(s Setting) {
	ips := p.node.Settings.List("node-ip")
	if len(ips) == 0 {
		p.set("node-interface", s.value())
		return
	}
	var addrs []net.Addr
	if link, err := net.InterfaceByName(s.value()); err == nil {
		addrs, _ = link.Addrs() // without any, the move stops
	}
	if slices.ContainsFunc(addrs, func(a net.Addr) bool { return strings.HasPrefix(a.String(), ips[0]+"/") }) {
		p.say(Needless, "not needed: node-ip is on this interface")
		return
	}
	p.say(Blocks, "the traffic of pods would leave this interface for that of node-ip; set node-ip to an address of "+s.value()+", or remove one of the two, and restart k3s")
}

// storageDir leaves volume-dir to the move, which knows where the volumes are.
func (p *Plan) storageDir(s Setting) {
	if p.node.Removes(s.value()) {
		p.say(Needless, "not needed: the volumes move out of k3s's folders")
		return
	}
	p.say(Kept, "it is added to `--volume-dir`, and its volumes stay there")
}

func (p *Plan) anonymous(s Setting) {
	if !isTrue(s.value()) {
		p.say(Needless, "not needed: without credentials, Skiff only serves its health, its version, and boxes that join")
		return
	}
	p.set(s.Key, "true")
}

func (p *Plan) auditLog(s Setting) {
	if p.node.Removes(s.value()) {
		p.say(Kept, "the log continues in "+p.to.DataDir+"/audit, because k3s-uninstall.sh deletes this folder with the old one")
		return
	}
	p.setSame(s)
}
