package overlay

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/hostnet"
	"skiff/internal/texts"
)

const (
	// WireGuardPort is the default UDP port of WireGuard.
	WireGuardPort = 51820
	// keepalive keeps the mapping in a NAT router alive. Routers remove idle mappings after 30 s or
	// more.
	keepalive = 25 * time.Second
	// alive is how long a peer's endpoint is considered valid after the last handshake. Handshakes
	// are at most two minutes apart.
	alive = 3 * time.Minute
)

var wireguardFixed = fmt.Sprintf("port %d", WireGuardPort)

// Peer is another node on a WireGuard link.
type Peer struct {
	PublicKey string
	// Endpoint is the address of the peer. The kernel updates it to the source of the peer's
	// packets.
	Endpoint netip.AddrPort
	// Allowed are the peer's pod CIDRs, separated by commas.
	Allowed string
	// Alive reports whether there was a recent handshake; see keepRoamedEndpoints.
	Alive bool
}

// Key implements Item.
func (p Peer) Key() Key { return Key{Kind: KindPeer, Peer: p.PublicKey} }

// String implements fmt.Stringer.
func (p Peer) String() string {
	return fmt.Sprintf("peer %s at %s for %s", p.PublicKey, p.Endpoint, p.Allowed)
}

// keepRoamedEndpoints keeps the endpoint from which a peer's last packets came, as long as its node
// publishes the same address. A node behind NAT cannot be reached at its published address.
func (o *Overlay) keepRoamedEndpoints(want State) {
	published := map[Key]netip.AddrPort{}
	for key, i := range want {
		p, ok := i.(Peer)
		if !ok {
			continue
		}
		published[key] = p.Endpoint
		last, known := o.published[key]
		if have, ok := o.have[key].(Peer); ok && have.Alive && (!known || last == p.Endpoint) {
			p.Endpoint, p.Alive = have.Endpoint, true
			want[key] = p
		}
	}
	o.published = published
}

// publish publishes this node's public key. The API server rejects a key that another node has
// published. That node may have copied the key while this node's object did not exist, so publish
// then generates a new key for the next attempt.
func (o *Overlay) publish(ctx context.Context, self Node) error {
	if o.cfg.PublishKey == nil || self.PublicKey == o.publicKey {
		return nil
	}
	err := o.cfg.PublishKey(ctx, o.publicKey)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("publish this node's wireguard key: %w", err)
	if t, ok := o.kernel.(*kernelTables); ok && t.wg != nil && apierrors.IsForbidden(err) {
		err = errors.Join(err, os.Remove(o.cfg.KeyFile), t.readKey(o.cfg.KeyFile))
		o.publicKey = t.private.PublicKey().String()
	}
	return err
}

// ReloadKey reads Config.KeyFile again asynchronously, and creates it if it is missing.
func (o *Overlay) ReloadKey() {
	o.staleKey.Store(true)
	o.trigger()
}

// applyKey carries out ReloadKey.
func (o *Overlay) applyKey() error {
	t, ok := o.kernel.(*kernelTables)
	if !o.staleKey.Swap(false) || !ok || t.wg == nil {
		return nil
	}
	if err := t.readKey(o.cfg.KeyFile); err != nil {
		o.staleKey.Store(true)
		return err
	}
	if o.mode == WireGuard {
		o.publicKey = t.private.PublicKey().String()
	}
	return nil
}

// readKey reads this node's private key from a file, which it creates if necessary.
func (k *kernelTables) readKey(path string) error {
	private, err := privateKey(path)
	if err == nil {
		k.private = private
	}
	return err
}

// device configures WireGuard links.
type device interface {
	Device(name string) (*wgtypes.Device, error)
	ConfigureDevice(name string, cfg wgtypes.Config) error
	Close() error
}

// openWireguard prepares the kernel's tables for WireGuard. It returns an error if the kernel does
// not support it.
func (o *Overlay) openWireguard() error {
	t, ok := o.kernel.(*kernelTables)
	if !ok {
		return ErrUnsupported
	}
	if t.wg != nil {
		o.publicKey = t.private.PublicKey().String()
		return nil
	}
	if err := t.probeWireguard(); err != nil {
		return err
	}
	if err := t.readKey(o.cfg.KeyFile); err != nil {
		return err
	}
	// Create the client last, because it checks only once whether the kernel supports WireGuard.
	client, err := wgctrl.New()
	if err != nil {
		return err
	}
	t.wg, o.publicKey = client, t.private.PublicKey().String()
	return nil
}

// probeWireguard creates and removes a WireGuard link, which makes the kernel load the module.
func (k *kernelTables) probeWireguard() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = fmt.Sprintf("skiffp%d", os.Getpid())
	err := k.h.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if errors.Is(err, unix.EOPNOTSUPP) {
		return unsupported("wireguard")
	}
	if err != nil {
		return fmt.Errorf("create a link: %w", err)
	}
	return k.h.LinkDel(&netlink.Wireguard{LinkAttrs: attrs})
}

// privateKey reads a private key from a file. If the file does not exist, it generates a key.
func privateKey(path string) (wgtypes.Key, error) {
	text, err := os.ReadFile(path)
	if err == nil {
		key, err := wgtypes.ParseKey(strings.TrimSpace(string(text)))
		if err != nil {
			return key, fmt.Errorf("%s contains no valid key, remove the file: %w", path, err)
		}
		return key, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return wgtypes.Key{}, err
	}
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return key, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return key, err
	}
	return key, atomicfile.Write(path, []byte(key.String()+"\n"), 0o600)
}

// addWireguard creates the link. If a crash leaves a link without its port, the link is recreated.
func (k *kernelTables) addWireguard(attrs netlink.LinkAttrs) error {
	l := &netlink.Wireguard{LinkAttrs: attrs}
	if err := k.h.LinkAdd(l); err != nil {
		return err
	}
	if err := k.setKey(); err != nil {
		return err
	}
	return k.start(l)
}

func (k *kernelTables) setKey() error {
	port := WireGuardPort
	return k.wg.ConfigureDevice(k.link, wgtypes.Config{PrivateKey: &k.private, ListenPort: &port})
}

// readDevice completes the link and adds its peers. In other modes it does nothing, because the
// link will be replaced.
func (k *kernelTables) readDevice(s State) error {
	if k.wg == nil {
		return nil
	}
	d, err := k.wg.Device(k.link)
	if err != nil {
		return fmt.Errorf("read %s: %w", k.link, err)
	}
	if l, ok := s[Link{}.Key()].(Link); ok {
		l.Fixed, l.PublicKey = fmt.Sprintf("port %d", d.ListenPort), d.PublicKey.String()
		s[l.Key()] = l
	}
	for _, p := range d.Peers {
		var allowed []netip.Prefix
		for _, n := range p.AllowedIPs {
			if prefix, ok := hostnet.PrefixOf(&n); ok {
				allowed = append(allowed, prefix)
			}
		}
		peer := Peer{PublicKey: p.PublicKey.String(), Allowed: joinPrefixes(allowed), Alive: time.Since(p.LastHandshakeTime) < alive}
		if p.Endpoint != nil {
			peer.Endpoint = netip.AddrPortFrom(hostnet.AddrOf(p.Endpoint.IP), uint16(p.Endpoint.Port))
		}
		s.put(peer)
	}
	return nil
}

func (k *kernelTables) setPeer(p Peer) error {
	key, err := wgtypes.ParseKey(p.PublicKey)
	if err != nil {
		return fmt.Errorf("the node's annotation %s is not a valid key: %w", KeyAnnotation, err)
	}
	every := keepalive
	cfg := wgtypes.PeerConfig{
		PublicKey: key, Endpoint: net.UDPAddrFromAddrPort(p.Endpoint), PersistentKeepaliveInterval: &every, ReplaceAllowedIPs: true,
	}
	for text := range strings.SplitSeq(p.Allowed, ",") {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			return err
		}
		cfg.AllowedIPs = append(cfg.AllowedIPs, *hostnet.IPNet(prefix))
	}
	return k.wg.ConfigureDevice(k.link, wgtypes.Config{Peers: []wgtypes.PeerConfig{cfg}})
}

func (k *kernelTables) removePeer(p Peer) error {
	key, err := wgtypes.ParseKey(p.PublicKey)
	if err != nil || k.wg == nil {
		return err
	}
	return k.wg.ConfigureDevice(k.link, wgtypes.Config{Peers: []wgtypes.PeerConfig{{PublicKey: key, Remove: true, UpdateOnly: true}}})
}

// joinPrefixes returns the prefixes as sorted text, because the kernel does not preserve their
// order.
func joinPrefixes(list []netip.Prefix) string {
	list = slices.SortedFunc(slices.Values(list), func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	return texts.Join(list)
}
