// Package offline saves on disk what a node needs to know of its cluster. If a process or a whole
// box starts while the API server is down, the node restores its pods with their configuration, and
// services and DNS in their last known state.
//
//	store, err := offline.Open(dir, nodeKey, log)
//	factory := store.Factory(clients, "node-1") // instead of informers.New
//	defer store.Close()
//
// The factory's informers are for this node's pods, for nodes, services, endpoint slices and
// namespaces, and for the DNS ConfigMap. If the server does not answer an informer's first list,
// the disk does. The informer lists again as soon as the server answers, and objects that were
// deleted in the meantime disappear. A server that responds with 401 or 403 has answered: a node
// that was removed from its cluster restores nothing. An informer that has its objects keeps them;
// its lists and watches wait for the server.
//
// ConfigMaps, Secrets, service account tokens, claims and volumes of pods are saved individually,
// for as long as a pod of this node refers to them. So are network policies, and the configuration of the
// ingress proxy. See the methods of Store.
package offline
