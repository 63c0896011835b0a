package iscsi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/iscsi/initiator"
)

// spec is a volume that a pod or a persistent volume defines.
type spec struct {
	corev1.ISCSIVolumeSource
	// namespace is that of the secret.
	namespace string
}

func specOf(s *volume.Source) *spec {
	if s.Inline != nil {
		return &spec{*s.Inline.ISCSI, s.Pod.Namespace}
	}
	p := s.Volume.Spec.ISCSI
	v := &spec{
		TargetPortal: p.TargetPortal, IQN: p.IQN, Lun: p.Lun, ISCSIInterface: p.ISCSIInterface, FSType: p.FSType, ReadOnly: p.ReadOnly,
		Portals: p.Portals, SessionCHAPAuth: p.SessionCHAPAuth, InitiatorName: p.InitiatorName}
	if p.SecretRef != nil {
		v.SecretRef, v.namespace = &corev1.LocalObjectReference{Name: p.SecretRef.Name}, cmp.Or(p.SecretRef.Namespace, s.Pod.Namespace)
	}
	return v
}

// target returns the target of a volume. Only volumes with the same secret share a session, so that nobody
// gets to disks with the credentials of others.
func (d *Driver) target(ctx context.Context, v *spec) (*initiator.Target, error) {
	if v.ISCSIInterface != "" && v.ISCSIInterface != "default" {
		return nil, fmt.Errorf("iscsiInterface %q: only the interface default is supported, which uses the node's network", v.ISCSIInterface)
	}
	t := &initiator.Target{Name: v.IQN, Initiator: ptr.Deref(v.InitiatorName, InitiatorName(d.cfg.NodeName))}
	for _, p := range append([]string{v.TargetPortal}, v.Portals...) {
		t.Portals = append(t.Portals, withPort(p))
	}
	secret := ""
	if v.SessionCHAPAuth && v.SecretRef != nil {
		secret = v.namespace + "/" + v.SecretRef.Name
		var err error
		if t.Credentials, err = d.credentials(ctx, v.namespace, v.SecretRef.Name); err != nil {
			return nil, err
		}
	}
	sum := sha256.Sum256([]byte(strings.Join(append([]string{t.Name, t.Initiator, secret}, t.Portals...), "\n")))
	t.ID = SessionPrefix(d.cfg.PodsDir, d.cfg.NodeName) + fmt.Sprintf("%x", sum[:8])
	return t, nil
}

// SessionPrefix returns what the IDs of all sessions for these pods begin with.
func SessionPrefix(podsDir, nodeName string) string {
	sum := sha256.Sum256([]byte(podsDir + "\n" + nodeName))
	return fmt.Sprintf("skiff-%x-", sum[:4])
}

// InitiatorName returns the name under which targets know the node: that of open-iscsi, if it is installed.
func InitiatorName(nodeName string) string {
	b, _ := os.ReadFile("/etc/iscsi/initiatorname.iscsi")
	for line := range strings.Lines(string(b)) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "InitiatorName="); ok && name != "" {
			return name
		}
	}
	return "iqn.2026-01.io.skiff:" + nodeName
}

// withPort adds the default port to an address without one.
func withPort(portal string) string {
	if a, err := netip.ParseAddr(strings.Trim(portal, "[]")); err == nil {
		return net.JoinHostPort(a.String(), "3260")
	}
	if _, _, err := net.SplitHostPort(portal); err != nil {
		return net.JoinHostPort(portal, "3260")
	}
	return portal
}

// credentials reads a secret with upstream's keys, which are the names of open-iscsi's settings.
func (d *Driver) credentials(ctx context.Context, namespace, name string) (initiator.Credentials, error) {
	s, err := d.cfg.Secrets.Secret(ctx, namespace, name)
	if err != nil {
		return initiator.Credentials{}, fmt.Errorf("fetching secret %s/%s failed: %w", namespace, name, err)
	}
	const prefix = "node.session.auth."
	c := initiator.Credentials{
		User: string(s.Data[prefix+"username"]), Password: string(s.Data[prefix+"password"]),
		TargetUser: string(s.Data[prefix+"username_in"]), TargetPassword: string(s.Data[prefix+"password_in"]),
	}
	if c.User == "" || c.Password == "" {
		return c, fmt.Errorf("secret %s/%s must contain %susername and %spassword", namespace, name, prefix, prefix)
	}
	return c, nil
}
