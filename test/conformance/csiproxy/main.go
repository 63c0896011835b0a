// Command csiproxy connects the kubelet and the sidecars with upstream's mock CSI driver or its DRA driver, which run inside of
// the suite: for each connection to the driver's socket, it takes one that the suite has opened. It
// replaces hostpathplugin, whose flags it has.
//
//	csiproxy -endpoint /csi/csi.sock -proxy-endpoint tcp://:9000
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
)

func main() {
	endpoint := flag.String("endpoint", "", "path of the driver's `socket`")
	suite := flag.String("proxy-endpoint", "", "`address` for connections from the suite")
	flag.String("nodeid", "", "ignored")
	flag.String("v", "", "ignored")
	flag.Parse()
	if err := run(strings.TrimPrefix(*endpoint, "unix://"), strings.TrimPrefix(*suite, "tcp://")); err != nil {
		fmt.Fprintln(os.Stderr, "csiproxy:", err)
		os.Exit(1)
	}
}

func run(socket, address string) error {
	if address == "" {
		return errors.New("only the mock driver is supported: -proxy-endpoint is missing")
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	clients, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	drivers, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		client, err := clients.Accept()
		if err != nil {
			return err
		}
		driver, err := drivers.Accept()
		if err != nil {
			return err
		}
		go forward(client, driver)
		go forward(driver, client)
	}
}

// forward copies until one of the connections ends, and closes both.
func forward(to, from net.Conn) {
	_, _ = io.Copy(to, from) // the other side sees the end
	to.Close()
	from.Close()
}
