package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// DefaultSocket is where Docker listens.
const DefaultSocket = "/var/run/docker.sock"

// Labels that Compose gives to containers.
const (
	labelProject   = "com.docker.compose.project"
	labelDir       = "com.docker.compose.project.working_dir"
	labelFiles     = "com.docker.compose.project.config_files"
	labelEnvFiles  = "com.docker.compose.project.environment_file"
	labelService   = "com.docker.compose.service"
	labelOneOff    = "com.docker.compose.oneoff"
	labelDependsOn = "com.docker.compose.depends_on"
)

var errNotFound = errors.New("it does not exist")

// Engine is a client of the Docker Engine API. It names no version, which gives it the daemon's own: the little that
// it uses is the same in all.
type Engine struct{ client *http.Client }

// Dial returns an Engine. It sends no request.
func Dial(socket string) Engine {
	return Engine{&http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, fmt.Errorf("cannot reach Docker: start it, or pass --docker-socket (%w)", err)
		}
		return conn, nil
	}}}}
}

type container struct {
	ID, Name, Image string
	State           struct {
		Running  bool
		Status   string
		ExitCode int
		Health   struct{ Status string }
	}
	Config     struct{ Labels map[string]string }
	HostConfig struct {
		RestartPolicy RestartPolicy
		AutoRemove    bool
		VolumesFrom   []string
	}
	Mounts          []mount
	NetworkSettings struct {
		// Ports has keys like 80/tcp.
		Ports map[string][]struct{ HostIP, HostPort string }
	}
}

type mount struct{ Type, Name, Source, Destination string }

func (c *container) service() string { return c.Config.Labels[labelService] }

// RestartPolicy says when Docker starts a container by itself.
type RestartPolicy struct {
	Name              string
	MaximumRetryCount int
}

type volume struct {
	Driver, Mountpoint string
	Options            map[string]string
}

// isDirectory reports whether the data is at the Mountpoint, also while no container runs.
func (v volume) isDirectory() bool { return v.Driver == "local" && v.Options["device"] == "" }

type image struct {
	ID   string
	Size int64
}

func (e Engine) open(ctx context.Context, method, path string, body any) (io.ReadCloser, error) {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body) // its types always encode
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL
	} else if resp.StatusCode < http.StatusBadRequest { // 304 means that it was started or stopped already
		return resp.Body, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return nil, errNotFound
	}
	refusal := struct{ Message string }{resp.Status}
	_ = json.NewDecoder(io.LimitReader(resp.Body, 4096)).Decode(&refusal) // the status has to do
	return nil, errors.New("Docker answers: " + refusal.Message)          //nolint:staticcheck // a name
}

func (e Engine) get(ctx context.Context, path string, answer any) error {
	body, err := e.open(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(answer)
}

// order starts, stops or updates a container. One that no longer exists gives errNotFound.
func (e Engine) order(ctx context.Context, id, verb string, body any) error {
	answer, err := e.open(ctx, http.MethodPost, "/containers/"+id+"/"+verb, body)
	if err != nil {
		return err
	}
	return answer.Close()
}

func (e Engine) setRestartPolicy(ctx context.Context, id string, p RestartPolicy) error {
	return e.order(ctx, id, "update", struct{ RestartPolicy RestartPolicy }{p})
}

// containers returns all containers, the newest one first.
func (e Engine) containers(ctx context.Context) (all []*container, err error) {
	var list []struct{ ID string }
	if err := e.get(ctx, "/containers/json?all=1", &list); err != nil {
		return nil, err
	}
	for _, listed := range list {
		c := &container{}
		if err := e.get(ctx, "/containers/"+listed.ID+"/json", c); err == nil {
			c.Name = strings.TrimPrefix(c.Name, "/")
			all = append(all, c)
		} else if !errors.Is(err, errNotFound) {
			return nil, err
		}
	}
	return all, nil
}

func (e Engine) volume(ctx context.Context, name string) (v volume, err error) {
	err = e.get(ctx, "/volumes/"+url.PathEscape(name), &v)
	return v, err
}

func (e Engine) image(ctx context.Context, name string) (i image, err error) {
	err = e.get(ctx, "/images/"+name+"/json", &i)
	return i, err
}
