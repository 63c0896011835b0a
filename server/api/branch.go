package api

import (
	"slices"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/protocol/clusterinfo"
	"skiff/store"
)

// Branch is the half of a cluster that a server belongs to, should a recovery or restore have split it.
// cluster.Store implements it.
type Branch interface {
	Cluster() string
	Generation() int64
	Superseded() *store.SupersededError
}

// superseded returns nil unless another half has superseded this server's.
func (s *Server) superseded() *store.SupersededError {
	if s.cfg.Branch == nil {
		return nil
	}
	return s.cfg.Branch.Superseded()
}

// announceBranch tells nodes which half answers, and all clients if it is superseded. Nodes are sent to the
// other half then: from this one's state, they would stop the pods that it does not know.
func (c *call) announceBranch() error {
	if c.s.cfg.Branch == nil || c.own || c.user.GetName() == user.Anonymous {
		return nil
	}
	h, node := c.w.Header(), slices.Contains(c.user.GetGroups(), user.NodesGroup)
	switch superseded := c.s.superseded(); {
	case superseded != nil && node:
		h.Set(clusterinfo.SupersededByHeader, strings.Join(superseded.Servers, ","))
		return apierrors.NewServiceUnavailable("this server refuses writes and serves no nodes: " + superseded.Cause())
	case superseded != nil:
		h.Set(clusterinfo.SupersededHeader, superseded.Error())
	case node:
		h.Set(clusterinfo.StoreHeader, c.s.cfg.Branch.Cluster()+" "+strconv.FormatInt(c.s.cfg.Branch.Generation(), 10))
	}
	return nil
}
