package cni

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWrite(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "net.d")
	c := ConfigFor("/srv/x", []netip.Prefix{netip.MustParsePrefix("10.42.3.0/24")}, 1450)
	for i, want := range []bool{true, false} {
		changed, err := c.Write(dir)
		if err != nil || changed != want {
			t.Errorf("write %d: changed %v, %v; want %v", i, changed, err, want)
		}
	}
	data, err := os.ReadFile(filepath.Join(dir, "10-skiff.conflist"))
	if err != nil {
		t.Fatal(err)
	}
	var list struct {
		CNIVersion, Name string
		Plugins          []json.RawMessage
	}
	if err := json.Unmarshal(data, &list); err != nil {
		t.Fatal(err)
	}
	if list.CNIVersion != "1.0.0" || list.Name != c.Network || len(list.Plugins) != 1 {
		t.Errorf("list is %s", data)
	}
	conf, ranges, err := ParseNetConf(list.Plugins[0])
	if err != nil {
		t.Fatal(err)
	}
	if conf.StateDir == conf.HistoryDir || conf.HistoryDir != "/srv/x/agent/addresses" {
		t.Errorf("HistoryDir is %q", conf.HistoryDir)
	}
	if conf.Type != PluginType || conf.MTU != 1450 || !conf.Capabilities["portMappings"] || ranges[0].Gateway.String() != "10.42.3.1" {
		t.Errorf("plugin configuration is %s", list.Plugins[0])
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("unexpected files next to the configuration: %v", files)
	}
}

func TestMarshalRefuses(t *testing.T) {
	base := ConfigFor("/srv/x", nil, 0)
	for want, cidrs := range map[string][]string{
		"no pod CIDR":                 nil,
		"too small":                   {"10.42.0.0/31"},
		"bits set":                    {"10.42.0.1/24"},
		"second subnet":               {"10.42.0.0/24", "10.43.0.0/24"},
		"at most one per address fam": {"10.42.0.0/24", "fd00::/64", "10.43.0.0/24"},
	} {
		c := base
		for _, s := range cidrs {
			c.PodCIDRs = append(c.PodCIDRs, netip.MustParsePrefix(s))
		}
		if _, err := c.Marshal(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: error %v, want %q", cidrs, err, want)
		}
	}
}

// FuzzNetConf checks that an accepted configuration has valid ranges.
// TestParseForDel checks a configuration of which Multus has only left the standard fields.
func TestParseForDel(t *testing.T) {
	for _, dir := range []string{"/var/lib/skiff", "/srv/x"} {
		want := ConfigFor(dir, nil, 0)
		got, err := ParseForDel([]byte(`{"type": "skiff-cni", "name": "` + want.Network + `"}`))
		if err != nil || got.Bridge != want.Bridge || got.Table != want.Table || got.StateDir != want.StateDir {
			t.Errorf("%s: got %+v, %v", dir, got, err)
		}
	}
	if _, err := ParseForDel([]byte(`{"type": "skiff-cni", "name": "other"}`)); err == nil {
		t.Error("an unknown network is accepted")
	}
}

func FuzzNetConf(f *testing.F) {
	f.Add([]byte(`{"cniVersion":"1.0.0","name":"pods","type":"skiff-cni","bridge":"skiff0","stateDir":"/s","table":"t","mtu":1450,"ranges":[{"subnet":"10.42.0.0/24"}]}`))
	f.Add([]byte(`{"name":"pods","bridge":"b","stateDir":"/s","table":"t","ranges":[{"subnet":"fd00::/64","gateway":"fd00::1"},{"subnet":"10.0.0.0/30"}],"runtimeConfig":{"portMappings":[{"hostPort":80}]}}`))
	f.Add([]byte(`{"ranges":[{"subnet":"0.0.0.0/0"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		conf, ranges, err := ParseNetConf(data)
		if err != nil {
			return
		}
		if len(ranges) != len(conf.Ranges) || len(ranges) == 0 {
			t.Errorf("%d ranges of %d", len(ranges), len(conf.Ranges))
		}
		for _, r := range ranges {
			if err := r.Validate(); err != nil || !r.Subnet.Contains(r.Gateway) {
				t.Errorf("range %v: %v", r, err)
			}
		}
	})
}
