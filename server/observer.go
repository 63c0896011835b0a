package server

import "skiff/agent/node"

// Observer receives the progress of a server's start.
type Observer = node.Observer[Summary]

// Summary describes a server that is ready.
type Summary struct {
	// Witness is set if the server only votes. Then, only URL and Healthy are set as well.
	Witness bool
	// Node is the node's name, "" without an agent.
	Node string
	// URL is the URL of the API.
	URL string
	// Dashboard is the URL of the dashboard, "" if it is disabled.
	Dashboard string
	// Kubeconfig is the path of the administrator's kubeconfig, "" if none was written.
	Kubeconfig string
	// Token is the join token for agents, and TokenFile the file that stores it.
	Token, TokenFile string
	// Healthy returns an error if the process is unhealthy.
	Healthy func() error
}
