// Command pod is the program of every image on a box with the stand-in for k3s.
//
//	pod app        serves /data on port 8080: PUT writes and syncs a file, GET reads it
//	pod metrics    is an aggregated API server for metrics.k8s.io, without any metrics
//	pod done       exits
//	pod            waits for SIGTERM
package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	switch strings.Join(os.Args[1:], " ") {
	case "app":
		app(ctx)
	case "metrics":
		go func() { log.Fatal(serveMetrics()) }()
		<-ctx.Done()
	case "done":
	default:
		<-ctx.Done()
	}
}

// app records in /data/.run/log when it starts and stops, and whether another copy had the volume.
func app(ctx context.Context) {
	check(os.MkdirAll("/data/.run", 0o755))
	record := func(event string) { check(write("/data/.run/log", os.O_APPEND, strings.NewReader(event+"\n"))) }
	lock, err := syscall.Open("/data/.run/lock", syscall.O_CREAT|syscall.O_RDWR, 0o644)
	check(err)
	if syscall.Flock(lock, syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		record("second copy")
	}
	record("start")
	http.Handle("GET /", http.FileServer(http.Dir("/data")))
	http.HandleFunc("PUT /{name}", func(w http.ResponseWriter, r *http.Request) {
		if err := write(filepath.Join("/data", r.PathValue("name")), os.O_TRUNC, r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	go func() { log.Fatal(http.ListenAndServe(":8080", nil)) }()
	<-ctx.Done()
	record("stop")
}

func write(path string, flag int, content io.Reader) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|flag, 0o644)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Sync(), f.Close())
}

func serveMetrics() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	check(err)
	answer := func(path, text string) {
		http.HandleFunc("/apis/metrics.k8s.io/v1beta1"+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintln(w, text)
		})
	}
	answer("", `{"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "metrics.k8s.io/v1beta1",
		"resources": [{"name": "nodes", "kind": "NodeMetrics", "verbs": ["get", "list"]}]}`)
	answer("/nodes", `{"kind": "NodeMetricsList", "apiVersion": "metrics.k8s.io/v1beta1", "items": []}`)
	server := http.Server{Addr: ":10250", TLSConfig: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}}}
	return server.ListenAndServeTLS("", "")
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
