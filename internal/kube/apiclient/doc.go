// Package apiclient connects the components of the process to the API server, either through a
// RoundTripper that calls the server's handler in memory, or over TLS. Clients work the same with
// both.
//
//	cfg := apiclient.InProcess(server, &user.DefaultInfo{Name: "system:kube-scheduler"})
//	clients := kubernetes.NewForConfigOrDie(cfg)
//	factory := informers.New(clients, informers.Options{})
package apiclient
