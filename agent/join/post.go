package join

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
)

// maxAnswer limits the size of a server's answer.
const maxAnswer = 1 << 20

// PostWithToken posts body, which contains the token, to a path on a server and returns the
// response. It uses only Server, Token, Dial and Logger of cfg. Before anything is sent, the server
// must prove with the CA hash in the token that it belongs to the cluster. Like Join, PostWithToken
// retries while the server cannot be reached. It returns a one-line error if the server refuses, or
// ctx's error.
func PostWithToken(ctx context.Context, cfg Config, path string, body []byte) ([]byte, error) {
	server, err := hostPort(cfg.Server)
	if err != nil {
		return nil, err
	}
	if cfg.Dial == nil {
		cfg.Dial = (&net.Dialer{}).DialContext
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	a := &tokenPost{cfg: cfg, server: server, path: path, body: body, clock: &serverClock{}}
	var answer []byte
	err = retryUntilRefused(ctx, &outageLog{log: cfg.Logger}, cfg.Server, a.clock, func() (err error) {
		answer, err = a.send(ctx)
		return err
	})
	return answer, err
}

type tokenPost struct {
	cfg    Config
	server string
	path   string
	body   []byte
	clock  *serverClock
}

func (a *tokenPost) send(ctx context.Context) ([]byte, error) {
	authority, err := fetchAuthority(ctx, a.cfg.Dial, a.server, a.cfg.Token, a.clock)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority)
	l := newServerTransport("", a.cfg.Dial, roots, func() *tls.Certificate { return nil }, a.clock, a.server)
	defer l.close()
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+apiServerName+a.path, bytes.NewReader(a.body))
	if err != nil {
		return nil, err
	}
	resp, err := l.RoundTrip(req)
	if err != nil {
		return nil, foreignCertificate(a.server, err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	said := strings.TrimSpace(string(answer))
	switch {
	case resp.StatusCode == http.StatusOK:
		return answer, nil
	case resp.StatusCode == http.StatusUnauthorized:
		return nil, refused("the server rejects the token with the ID %s: it is wrong, has expired, was used or was deleted; create a new one with `skiff token create --role server` on a server", a.cfg.Token.ID)
	case resp.StatusCode == http.StatusNotFound:
		return nil, refused("https://%s runs a version that other servers cannot join: upgrade it first", a.server)
	case resp.StatusCode < http.StatusInternalServerError && resp.StatusCode != http.StatusTooManyRequests:
		return nil, refused("%s", said)
	}
	return nil, errors.New(said)
}
