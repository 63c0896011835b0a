package server

import (
	"net/http"

	"skiff/agent/kubelet/image"
	authznode "skiff/server/auth/authz/node"
	"skiff/server/cluster/imagerelay"
)

// imageRelay returns what passes images from node to node.
func (cp *controlPlane) imageRelay() http.Handler {
	if cp.cfg.Disabled("image-sharing") {
		return http.NotFoundHandler()
	}
	return imagerelay.New(imagerelay.Config{
		Nodes: cp.informers.Nodes().Lister(), Client: cp.admin.CoreV1(), Request: cp.nodes.Request, Identity: authznode.Identity,
		IsServer: cp.state.store.IsServer, LocalNode: cp.cfg.NodeName, PullSecrets: image.PullSecrets,
	})
}
