package halt

import "testing"

func TestRemovalScript(t *testing.T) {
	const hostPorts = `*nat
:PREROUTING ACCEPT [0:0]
:CNI-DN-1 - [0:0]
:CNI-HOSTPORT-DNAT - [0:0]
`
	const ofK3s = `CNI-HOSTPORT-DNAT -p tcp -m comment --comment "dnat name: \"cbr0\" id: \"1\"" -j CNI-DN-1` + "\n"
	for name, c := range map[string]struct{ saved, want string }{
		"nothing of k3s": {"# comment\n*filter\n:INPUT DROP [0:0]\n-A INPUT -m comment --comment \"not -j KUBE-X\" -j ACCEPT\nCOMMIT\n", ""},
		"kube-proxy, kube-router and flannel": {`*filter
:FORWARD DROP [0:0]
:DOCKER - [0:0]
:FLANNEL-FWD - [0:0]
:KUBE-FORWARD - [0:0]
-A FORWARD -m comment --comment "kubernetes forwarding rules" -j KUBE-FORWARD
-A FORWARD -j DOCKER
-A FORWARD -m comment --comment "KUBE-ROUTER rule to explicitly ACCEPT traffic" -m mark --mark 0x20000/0x20000 -j ACCEPT
-A FORWARD -j FLANNEL-FWD
-A KUBE-FORWARD -j FLANNEL-FWD
COMMIT
`, `*filter
-D FORWARD -m comment --comment "kubernetes forwarding rules" -j KUBE-FORWARD
-D FORWARD -m comment --comment "KUBE-ROUTER rule to explicitly ACCEPT traffic" -m mark --mark 0x20000/0x20000 -j ACCEPT
-D FORWARD -j FLANNEL-FWD
-F FLANNEL-FWD
-F KUBE-FORWARD
-X FLANNEL-FWD
-X KUBE-FORWARD
COMMIT
`},
		"host ports": {
			hostPorts + "-A PREROUTING -j CNI-HOSTPORT-DNAT\n-A " + ofK3s + "COMMIT\n",
			"*nat\n-D PREROUTING -j CNI-HOSTPORT-DNAT\n-F CNI-DN-1\n-F CNI-HOSTPORT-DNAT\n-X CNI-DN-1\n-X CNI-HOSTPORT-DNAT\nCOMMIT\n",
		},
		"host ports beside those of Podman": {
			hostPorts + ":CNI-DN-2 - [0:0]\n-A PREROUTING -j CNI-HOSTPORT-DNAT\n-A " + ofK3s + `-A CNI-HOSTPORT-DNAT -m comment --comment "dnat name: \"podman\" id: \"2\"" -j CNI-DN-2` + "\nCOMMIT\n",
			"*nat\n-D " + ofK3s + "-F CNI-DN-1\n-X CNI-DN-1\nCOMMIT\n",
		},
	} {
		if got := removalScript(c.saved); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}
