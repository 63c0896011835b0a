package backup

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"skiff/internal/files/objectstore"
	"skiff/internal/protocol/volumedata"
)

// S3 configures access to a bucket.
type S3 struct {
	// Endpoint is the server's URL; "" means Amazon's.
	Endpoint string
	// Region is the bucket's region; "" means AWS_REGION, or else us-east-1.
	Region string
	// AccessKey and SecretKey are the credentials. Without them, the environment variables
	// AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are used.
	AccessKey, SecretKey string
}

// scheme is the prefix of bucket URLs.
const scheme = "s3://"

// NewStorage returns the storage at a location: a directory, or s3://BUCKET/PREFIX.
func NewStorage(name string, s3 S3) (objectstore.Store, error) {
	rest, bucket := strings.CutPrefix(name, scheme)
	if strings.Contains(name, ":/") && !bucket {
		return nil, fmt.Errorf("%s is not supported, use a directory, s3://BUCKET/PREFIX or, as backup-to, node://NAME", name)
	}
	if !bucket {
		return objectstore.Directory{Path: name}, nil
	}
	id, prefix, _ := strings.Cut(rest, "/")
	if id == "" {
		return nil, fmt.Errorf("%s has no bucket, use s3://BUCKET/PREFIX", name)
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return newBucket(id, prefix, s3)
}

// NodeScheme is the prefix of the location node://NAME[/DIRECTORY].
const NodeScheme = "node://"

// OnNode returns the place for such a location, and false for others.
func OnNode(location string) (volumedata.Place, bool) {
	rest, ok := strings.CutPrefix(location, NodeScheme)
	node, dir, _ := strings.Cut(rest, "/")
	if dir != "" {
		dir = filepath.Clean("/" + dir)
	}
	return volumedata.Place{Node: node, Area: volumedata.Backups, Parent: dir}, ok
}

// Split splits the URL of an archive into the location of its storage and its name.
func Split(location string) (place, name string) {
	if i := strings.LastIndex(location, "/"); i >= 0 {
		return location[:i+1], location[i+1:]
	}
	return ".", location
}

// ArchiveInfo describes an archive in a storage.
type ArchiveInfo struct {
	objectstore.File
	Origin
	// Number counts the archives of an origin. Unlike revisions and clocks, it never goes back.
	Number int64
	// Revision is the revision of the state, and Time the server's time.
	Revision int64
	Time     time.Time
}

// Origin identifies the maker of an archive among all that may share a storage.
type Origin struct {
	// Node is the server's name, and Cluster a short ID of its cluster (a-z, 0-9).
	Node, Cluster string
	// Store is such an ID of the cluster's store. Each restore makes a new one, while the original may
	// still run. It is "" in the names of older archives, which have no number either.
	Store string
}

const (
	extension  = ".skiff"
	timeLayout = "20060102T150405Z"
)

// fileName returns the unique name of an archive.
func (a ArchiveInfo) fileName() string {
	at := a.Time.UTC().Format(timeLayout)
	if a.Store == "" {
		return fmt.Sprintf("%s_%s_%015d_%s%s", a.Node, a.Cluster, a.Revision, at, extension)
	}
	return fmt.Sprintf("%s_%s_%s_%06d_%d_%s%s", a.Node, a.Cluster, a.Store, a.Number, a.Revision, at, extension)
}

// parseName parses the name of a regular backup. It reports whether the file is one.
func parseName(f objectstore.File) (ArchiveInfo, bool) {
	parts := strings.Split(strings.TrimSuffix(f.Name, extension), "_")
	if len(parts) != 4 && len(parts) != 6 {
		return ArchiveInfo{}, false
	}
	// If a part is malformed, the comparison of the names fails.
	a := ArchiveInfo{File: f, Node: parts[0], Cluster: parts[1]}
	if len(parts) == 6 {
		a.Store = parts[2]
		a.Number, _ = strconv.ParseInt(parts[3], 10, 64)
	}
	a.Revision, _ = strconv.ParseInt(parts[len(parts)-2], 10, 64)
	a.Time, _ = time.Parse(timeLayout, parts[len(parts)-1])
	return a, a.fileName() == f.Name
}

// List returns the archives in a storage, ordered by their times.
func List(ctx context.Context, p objectstore.Store) ([]ArchiveInfo, error) {
	files, err := p.List(ctx, "", false)
	if err != nil {
		return nil, err
	}
	var list []ArchiveInfo
	for _, f := range files {
		if k, ok := parseName(f); ok {
			list = append(list, k)
		}
	}
	slices.SortStableFunc(list, func(a, b ArchiveInfo) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Revision, b.Revision), strings.Compare(a.Name, b.Name))
	})
	return list, nil
}

// CheckEndpoint returns an error if endpoint is not the URL of a server.
func CheckEndpoint(endpoint string) error {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" || strings.Trim(u.Path, "/") != "" {
		return fmt.Errorf("invalid URL %q, expected https://HOST:PORT", endpoint)
	}
	return nil
}
