package firewall

import (
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"skiff/internal/host/netnstest"
)

var pods = Config{PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16"), netip.MustParsePrefix("fd42::/48")}, Ports: []uint16{6443}}

// run runs a program in the test's network namespace.
func run(t *testing.T, command string) string {
	t.Helper()
	args := strings.Fields(command)
	if _, err := exec.LookPath(args[0]); err != nil {
		t.Skipf("%s is not installed; run scripts/deps --tests", args[0])
	}
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

func load(t *testing.T, rules string) {
	t.Helper()
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("nft: %v\n%s", err, out)
	}
}

func apply(t *testing.T, want ...string) {
	t.Helper()
	opened, err := pods.Apply()
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(opened)
	if !slices.Equal(opened, want) {
		t.Errorf("opened %q, want %q", opened, want)
	}
}

// TestIptables checks that iptables still shows its table, with Skiff's rules at the end, that they come
// back after a reload, and that they can be removed.
func TestIptables(t *testing.T) {
	netnstest.Enter(t)
	w, err := watch()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for _, rule := range []string{"-P FORWARD DROP", "-P INPUT DROP", "-A FORWARD -s 192.0.2.0/24 -j DROP", "-A INPUT -p tcp --dport 22 -j ACCEPT"} {
		run(t, "iptables-nft "+rule)
	}
	const forward = `-P FORWARD DROP
-A FORWARD -s 192.0.2.0/24 -j DROP
-A FORWARD -s 10.42.0.0/16 -m comment --comment "skiff: from 10.42.0.0/16" -j ACCEPT
-A FORWARD -d 10.42.0.0/16 -m comment --comment "skiff: to 10.42.0.0/16" -j ACCEPT
`
	if err := w.wait(); err != nil {
		t.Fatal(err)
	}
	apply(t, "filter FORWARD", "filter INPUT")
	apply(t) // nothing is missing
	if got := run(t, "iptables-nft -S FORWARD"); got != forward {
		t.Errorf("got:\n%s\nwant:\n%s", got, forward)
	}
	input := run(t, "iptables-nft -S INPUT")
	for _, want := range []string{"-s 10.42.0.0/16 -p udp -m udp --dport 53 ", "-s 10.42.0.0/16 -p tcp -m tcp --dport 53 ", "-s 10.42.0.0/16 -p tcp -m tcp --dport 6443 "} {
		if !strings.Contains(input, "-A INPUT "+want) {
			t.Errorf("%s is missing in:\n%s", want, input)
		}
	}
	if n := strings.Count(input, "skiff"); n != 3 {
		t.Errorf("%d rules for incoming packets, want 3:\n%s", n, input)
	}

	run(t, "iptables-nft -F FORWARD")
	if err := w.wait(); err != nil {
		t.Fatal(err)
	}
	apply(t, "filter FORWARD")
	run(t, "iptables-nft -I FORWARD -s 10.42.0.0/16 -d 198.51.100.0/24 -j DROP") // the user's own rule for pods
	apply(t)
	if got := run(t, "iptables-nft -S FORWARD"); strings.Contains(got, "skiff") {
		t.Errorf("the user decides about pods, but there is:\n%s", got)
	}
	if err := Remove(); err != nil {
		t.Fatal(err)
	}
	if got := run(t, "iptables-nft -S"); strings.Contains(got, "skiff") || !strings.Contains(got, "--dport 22 -j ACCEPT") {
		t.Errorf("after the removal:\n%s", got)
	}
}

func TestOtherTables(t *testing.T) {
	for name, c := range map[string]struct{ rules, chain, want string }{
		"a chain that rejects at its end": {`table inet mine { chain forward { type filter hook forward priority 0; ct state established accept; reject; }; }`, "inet mine forward",
			`ct state established accept; ip saddr 10.42.0.0/16 accept "from"; ip daddr 10.42.0.0/16 accept "to"; ip6 saddr fd42::/48 accept "from"; ip6 daddr fd42::/48 accept "to"; reject`},
		"firewalld": {`table inet firewalld { chain zones { reject; }; chain filter_INPUT { type filter hook input priority 10; jump zones; drop; }; }`, "inet firewalld filter_INPUT",
			`ip saddr 10.42.0.0/16 udp dport 53 accept "DNS from"; ip saddr 10.42.0.0/16 tcp dport 53 accept "port 53 from"; ip saddr 10.42.0.0/16 tcp dport 6443 accept "port 6443 from"; ` +
				`ip6 saddr fd42::/48 udp dport 53 accept "DNS from"; ip6 saddr fd42::/48 tcp dport 53 accept "port 53 from"; ip6 saddr fd42::/48 tcp dport 6443 accept "port 6443 from"; jump zones; drop`},
		"a chain that accepts":      {`table ip mine { chain forward { type filter hook forward priority 0; ip saddr 192.0.2.0/24 drop; }; }`, "ip mine forward", "ip saddr 192.0.2.0/24 drop"},
		"a chain of another family": {`table ip6 mine { chain forward { type filter hook forward priority 0; policy drop; }; }`, "ip6 mine forward", `ip6 saddr fd42::/48 accept "from"; ip6 daddr fd42::/48 accept "to"`},
		"a rule for the bridge":     {`table ip mine { chain forward { type filter hook forward priority 0; policy drop; iifname "skiff0" accept; }; }`, "ip mine forward", `iifname "skiff0" accept`},
	} {
		t.Run(name, func(t *testing.T) {
			netnstest.Enter(t)
			run(t, "nft --version")
			load(t, c.rules)
			for range 2 {
				if _, err := pods.Apply(); err != nil {
					t.Fatal(err)
				}
			}
			if got := rulesOf(run(t, "nft list chain "+c.chain)); got != c.want {
				t.Errorf("got:\n%s\nwant:\n%s", got, c.want)
			}
		})
	}
}

// rulesOf returns the rules in the output of nft in one line, with short comments and without counters.
func rulesOf(listed string) string {
	var rules []string
	for line := range strings.Lines(listed) {
		line = strings.TrimSpace(strings.ReplaceAll(line, "counter packets 0 bytes 0 ", ""))
		if line == "" || line == "}" || strings.HasSuffix(line, "{") || strings.HasPrefix(line, "type filter") {
			continue
		}
		if before, comment, ok := strings.Cut(line, `comment "skiff: `); ok {
			line = before + `"` + comment[:strings.LastIndexByte(comment, ' ')] + `"`
		}
		rules = append(rules, line)
	}
	return strings.Join(rules, "; ")
}
