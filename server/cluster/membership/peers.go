package membership

import (
	"context"
	"encoding/json"
)

// peers asks servers for the list of their cluster's servers. cluster.Client implements it.
type peers interface {
	Servers(ctx context.Context, address string) ([]Member, error)
	Close() error
}

// apiPeers asks through the API, because servers that use etcd have no connections to each other.
type apiPeers struct{ *Leaver }

func (p apiPeers) Servers(ctx context.Context, address string) (list []Member, err error) {
	client, err := p.admin(address)
	if err != nil {
		return nil, err
	}
	answer, err := client.Discovery().RESTClient().Get().AbsPath(Path).DoRaw(ctx)
	if err == nil {
		err = json.Unmarshal(answer, &list)
	}
	return list, err
}

func (apiPeers) Close() error { return nil }
