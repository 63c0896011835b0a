package notify

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/url"
	"slices"
	"strings"
	"time"
)

// addressesOf returns the sender, and then the recipients. A plus in an address is no space.
func addressesOf(u *url.URL) []string {
	q, _ := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // hasAddresses notices what is missing
	return append([]string{cmp.Or(q.Get("from"), q.Get("to"))}, q["to"]...)
}

func hasAddresses(u *url.URL) bool {
	all := addressesOf(u)
	return len(all) > 1 && !slices.ContainsFunc(all, func(text string) bool {
		a, err := mail.ParseAddress(text)
		return err != nil || a.Address != text
	})
}

// boundedConn ends what a server sends after a megabyte.
type boundedConn struct {
	net.Conn
	limited io.Reader
}

func (c boundedConn) Read(b []byte) (int, error) { return c.limited.Read(b) }

func sendMail(ctx context.Context, u url.URL, m *Message, implicitTLS bool) error {
	port, secure := "587", &tls.Config{ServerName: u.Hostname(), MinVersion: tls.VersionTLS12}
	if implicitTLS {
		port = "465"
	}
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)))
	if err != nil {
		return err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Now()) })()
	var conn net.Conn = boundedConn{raw, io.LimitReader(raw, 1<<20)}
	if implicitTLS {
		conn = tls.Client(conn, secure)
	}
	c, err := smtp.NewClient(conn, u.Hostname())
	if err != nil {
		return err
	}
	if offered, _ := c.Extension("STARTTLS"); offered && u.Query().Get("starttls") != "no" {
		if err := c.StartTLS(secure); err != nil {
			return err
		}
	}
	if password, ok := u.User.Password(); ok {
		if err := c.Auth(&login{user: u.User.Username(), password: password}); err != nil {
			return err
		}
	}
	return submit(c, addressesOf(&u), m)
}

// login is SASL's PLAIN, or LOGIN for the servers that have nothing else.
type login struct {
	user, password string
	named          bool
}

func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	name, first, err := smtp.PlainAuth("", l.user, l.password, server.Name).Start(server)
	if err != nil {
		return "", nil, refusal("it offers no TLS, so it does not get the password")
	}
	if !slices.Contains(server.Auth, name) {
		return "LOGIN", nil, nil
	}
	return name, first, nil
}

func (l *login) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if l.named = !l.named; l.named {
		return []byte(l.user), nil
	}
	return []byte(l.password), nil
}

func submit(c *smtp.Client, addresses []string, m *Message) error {
	from, to := addresses[0], addresses[1:]
	err := c.Mail(from)
	for i := 0; i < len(to) && err == nil; i++ {
		err = c.Rcpt(to[i])
	}
	if err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "From: Skiff <%s>\nTo: %s\nSubject: %s\nDate: %s\nMessage-ID: <%s.%s>\n", from, strings.Join(to, ", "),
		mime.QEncoding.Encode("utf-8", m.Title), time.Now().Format(time.RFC1123Z), rand.Text(), from)
	fmt.Fprint(w, "Auto-Submitted: auto-generated\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: quoted-printable\n\n")
	body := quotedprintable.NewWriter(w)
	fmt.Fprintln(body, m.Text)
	if err := errors.Join(body.Close(), w.Close()); err != nil {
		return err
	}
	_ = c.Quit() // it has accepted the mail
	return nil
}
