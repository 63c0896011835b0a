package cis

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/cluster/peertls"
	"skiff/store/etcd"
)

// store are the controls for etcd. In Skiff, the servers replicate their store over the HTTPS port.
var store = []control{
	{"2.1", "certificate of the store", unlessEtcd(certificateFile("peer.pem"))},
	{"2.2", "clients of the store need a certificate", unlessEtcd(peersOnly)},
	{"2.3", "no self-signed certificates", unlessEtcd(certificateFile("peer.pem"))},
	{"2.4", "certificate between servers", unlessEtcd(certificateFile("peer.pem"))},
	{"2.5", "servers authenticate each other with certificates", unlessEtcd(peersOnly)},
	{"2.6", "no self-signed certificates between servers", unlessEtcd(certificateFile("peer.pem"))},
	{"2.7", "separate CA for the store", unlessEtcd(ownAuthority)},
}

// unlessEtcd makes a control manual if the state is in an external etcd, which this box cannot inspect.
func unlessEtcd(embedded look) look {
	return func(ctx context.Context, t *Target) finding {
		if etcd.Owns(t.in("store")) {
			return warn("the state is in an external etcd", "check its configuration, and the server's --datastore flags")
		}
		return embedded(ctx, t)
	}
}

// peersOnly checks that the protocol between servers requires a client certificate.
func peersOnly(ctx context.Context, t *Target) finding {
	address, err := t.api()
	if err != nil {
		return unknown(err)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{NextProtos: []string{peertls.Protocol}, InsecureSkipVerify: true}} //nolint:gosec // nothing is sent
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		defer conn.Close()
		_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second))
		// In TLS 1.3, a client sees the rejection only after the handshake.
		if _, err = conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			return fail("clients without a certificate may use the servers' protocol", "check the server's log")
		}
	}
	return pass("a client without a certificate cannot use the servers' protocol: %v", err)
}

func ownAuthority(_ context.Context, t *Target) finding {
	peers, err := os.ReadFile(t.in("pki", "peer-ca.crt"))
	if err != nil {
		return unknown(err)
	}
	clients, err := os.ReadFile(t.in("pki", "client-ca.crt"))
	switch {
	case err != nil:
		return unknown(err)
	case bytes.Equal(peers, clients):
		return fail("the store and the API trust the same CA", "")
	}
	return pass("%s only signs certificates of servers", t.in("pki", "peer-ca.crt"))
}

// alwaysPlain is the key prefix of the servers' internal data in the store, which is never
// encrypted.
const alwaysPlain = "skiff.internal/"

// encrypted searches the store's files for the value of a Secret. It also searches for alwaysPlain,
// to verify that the search works.
func encrypted(ctx context.Context, t *Target) finding {
	secret, name, err := t.anySecret(ctx)
	if err != nil {
		return unknown(err)
	}
	if name == "" {
		return warn("there is no Secret to search for", "")
	}
	found, err := search(t.in("store"), secret, []byte(alwaysPlain))
	switch {
	case err != nil:
		return unknown(err)
	case found[0] != "":
		return fail(fmt.Sprintf("%s has the Secret %s unencrypted", found[0], name), t.encryption())
	case found[1] == "":
		return warn("the files in "+t.in("store")+" cannot be searched", "")
	}
	return pass("the value of the Secret %s is not in %s", name, t.in("store"))
}

func (t *Target) encryption() string {
	if _, ok, err := t.flag("encryption-resources"); err == nil && !ok {
		return "this version does not encrypt: keep the disk encrypted"
	}
	return "`skiff secrets status` says why"
}

// anySecret returns a value that is too long to occur in a file by chance.
func (t *Target) anySecret(ctx context.Context) (value []byte, name string, err error) {
	list, err := t.Client.CoreV1().Secrets("").List(ctx, metav1.ListOptions{Limit: 100})
	if err != nil {
		return nil, "", err
	}
	for _, s := range list.Items {
		for key, v := range s.Data {
			if len(v) >= 16 && !strings.HasPrefix(key, "auth-extra") {
				return v[:min(len(v), 64)], s.Namespace + "/" + s.Name, nil
			}
		}
	}
	return nil, "", nil
}

// search returns, for each text, a file that contains it, or "" if there is none.
func search(dir string, texts ...[]byte) ([]string, error) {
	found := make([]string, len(texts))
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		return scan(path, func(part []byte) {
			for i, text := range texts {
				if found[i] == "" && bytes.Contains(part, text) {
					found[i] = path
				}
			}
		})
	})
	return found, err
}

// scan calls look for each part of a file. Parts overlap, so that texts across their boundaries are
// found.
func scan(path string, look func(part []byte)) error {
	const overlap = 1 << 10
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	buf, kept := make([]byte, 1<<20), 0
	for {
		n, err := f.Read(buf[kept:])
		if n == 0 || err != nil {
			return nil // a file that is being written may end anywhere
		}
		part := buf[:kept+n]
		look(part)
		kept = copy(buf, part[max(0, len(part)-overlap):])
	}
}
