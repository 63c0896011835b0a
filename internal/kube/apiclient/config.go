package apiclient

import (
	"net/http"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/rest"
)

const (
	protobuf = "application/vnd.kubernetes.protobuf"
	// protobufOrJSON also accepts JSON, because custom resources have no protobuf encoding.
	protobufOrJSON = protobuf + ",application/json"
	userAgent      = "skiff"
)

// InProcess returns a config whose requests call h directly, as the user u. There is no rate limit
// and no timeout; the caller's context limits a request.
func InProcess(h http.Handler, u user.Info) *rest.Config {
	return &rest.Config{
		Host:        "http://skiff",
		Transport:   NewTransport(h, u),
		QPS:         -1,
		UserAgent:   userAgent,
		ContentType: protobuf, AcceptContentTypes: protobufOrJSON,
	}
}

// AsProgram sets the name of the upstream program that a client stands for, such as "kubelet". It
// becomes the client's name in managed fields, by which GitOps tools tell what to ignore.
func AsProgram(name string, c *rest.Config) *rest.Config {
	c.UserAgent = name + "/" + userAgent
	return c
}

// Remote returns a config for the API server at host ("https://10.0.0.1:6443"). tls contains the
// CAs for the server's certificate, and the client certificate that identifies the caller.
func Remote(host string, tls rest.TLSClientConfig) *rest.Config {
	return &rest.Config{
		Host:            host,
		TLSClientConfig: tls,
		QPS:             -1,
		UserAgent:       userAgent,
		ContentType:     protobuf, AcceptContentTypes: protobufOrJSON,
	}
}
