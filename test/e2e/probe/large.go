package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"
)

// patience is the timeout for transfers with many packets.
const patience = time.Minute

// echo sends a datagram with the given size until it comes back unchanged.
func echo(ctx context.Context, out io.Writer, address string, size int, whole bool) error {
	dialer := net.Dialer{Timeout: timeout}
	if whole {
		dialer.Control = func(network, _ string, c syscall.RawConn) error { return forbidFragments(network, c) }
	}
	conn, err := dialer.DialContext(ctx, "udp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	sent := pattern(size)
	if _, err := conn.Write(sent); err != nil {
		return err
	}
	back := make([]byte, size+1)
	n, err := conn.Read(back)
	if err != nil {
		return err
	}
	return compare(out, sent, back[:n])
}

func forbidFragments(network string, c syscall.RawConn) error {
	level, option := syscall.IPPROTO_IP, syscall.IP_MTU_DISCOVER
	if network == "udp6" {
		level, option = syscall.IPPROTO_IPV6, syscall.IPV6_MTU_DISCOVER
	}
	var failed error
	err := c.Control(func(fd uintptr) {
		failed = syscall.SetsockoptInt(int(fd), level, option, syscall.IP_PMTUDISC_DO)
	})
	return errors.Join(err, failed)
}

func transfer(ctx context.Context, out io.Writer, address string, size int) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	sent := pattern(size)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/", bytes.NewReader(sent))
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	back, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	return compare(out, sent, back)
}

// pattern returns bytes that differ from those nearby, so that shifted data is detected.
func pattern(size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(i ^ i>>8 ^ i>>16)
	}
	return b
}

func compare(out io.Writer, sent, back []byte) error {
	if !bytes.Equal(sent, back) {
		return fmt.Errorf("sent %d bytes, but received %d, or different ones", len(sent), len(back))
	}
	fmt.Fprintf(out, "%d bytes\n", len(back))
	return nil
}
