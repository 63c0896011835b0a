package backup

import (
	"fmt"
	"net/http"
	"time"
)

// Summary describes the regular backups in a server's storage.
type Summary struct {
	// Location is the directory or the bucket.
	Location string `json:"location"`
	// Interval is the time between two backups in seconds, 0 if the server makes none.
	Interval int64 `json:"interval"`
	// Backups are those of this cluster, the oldest first.
	Backups []Stored `json:"backups"`
}

// Stored is an archive in a storage.
type Stored struct {
	Name     string    `json:"name"`
	Node     string    `json:"node"`
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision"`
	// Size is in bytes.
	Size int64 `json:"size"`
}

// summary answers a GET of Path.
func (s *Server) summary(r *http.Request) (any, error) {
	storage, err := s.Open(s.ownTarget())
	if err != nil {
		return nil, err
	}
	list, err := List(r.Context(), storage)
	if err != nil {
		return nil, fmt.Errorf("list the backups in %s: %w", storage.URL(""), err)
	}
	out := Summary{Location: storage.URL(""), Interval: int64(s.Options.Interval / time.Second), Backups: []Stored{}}
	for _, a := range list {
		if a.Cluster == s.PKI.ID()[:8] {
			out.Backups = append(out.Backups, Stored{Name: a.Name, Node: a.Node, Time: a.Time, Revision: a.Revision, Size: a.Size})
		}
	}
	return out, nil
}
