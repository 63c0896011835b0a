package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"skiff/internal/release"
	"skiff/internal/upgrade"
)

// parallelTransfers is how many members get their archives at once.
const parallelTransfers = 4

// setback is a failure that is not tried again until a time.
type setback struct {
	why   string
	until time.Time
	// pause doubles with each failure, because a transfer may be metered.
	pause time.Duration
}

func memberKey(m *member) string    { return "member/" + m.Name }
func archiveKey(arch string) string { return "archive/" + arch }

func (s *step) setBack(key string, err error) {
	if s.setback(key) == "" {
		pause := min(max(2*s.setbacks[key].pause, retryInterval), idleInterval)
		s.setbacks[key] = setback{err.Error(), s.clock.Now().Add(pause), pause}
	}
}

// setback returns why something has failed a moment ago, "" if it has not.
func (s *step) setback(key string) string {
	if b := s.setbacks[key]; s.now.Before(b.until) {
		return b.why
	}
	return ""
}

// prepare sends members their archives. Nothing is stopped for that.
func (s *step) prepare(ctx context.Context, members []*member) error {
	var names []string
	members = filter(members, func(m *member) bool {
		err := s.obtain(ctx, s.archiveOf(m))
		if err != nil {
			s.setBack(archiveKey(m.state.Arch), err)
			m.phase, m.why = Blocked, err.Error()
			return false
		}
		names = append(names, m.Name)
		return true
	})
	if len(members) == 0 {
		return s.advance(ctx)
	}
	if err := s.report(ctx, Upgrading, "sending %s to %s", s.spec.Version, strings.Join(names, ", ")); err != nil {
		return err
	}
	errs := make([]error, len(members))
	var transfers sync.WaitGroup
	for i, m := range members {
		transfers.Go(func() { errs[i] = s.send(ctx, m) })
	}
	transfers.Wait()
	for i, m := range members {
		if errs[i] != nil {
			s.setBack(memberKey(m), fmt.Errorf("it cannot be prepared: %w", errs[i]))
		}
	}
	s.cleaned = false
	return ctx.Err()
}

func (s *step) archiveOf(m *member) release.Archive {
	return release.Archive{Version: s.spec.Version, Arch: m.state.Arch}
}

// transferTimeout limits the transfer of an archive, which is enough for 64 kbit/s.
const transferTimeout = 3 * time.Hour

func (s *step) send(ctx context.Context, m *member) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	f, err := s.Archives.Open(s.archiveOf(m))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	state, err := s.Cluster.Call(ctx, m.Peer, upgrade.Request{Verb: upgrade.Prepare, Archive: s.archiveOf(m), Attempt: s.id, Size: info.Size()}, f)
	if err != nil {
		return err
	}
	if s.remember(m, state, nil); !s.isPrepared(m) && (state.Phase != upgrade.Failed || state.Attempt != s.id) {
		return errors.New("it reports neither success nor a failure")
	}
	return nil
}

// obtain makes sure that this server has a genuine archive: its own, that of another server, or a download.
func (s *step) obtain(ctx context.Context, a release.Archive) error {
	if why := s.setback(archiveKey(a.Arch)); why != "" {
		return errors.New(why)
	}
	// problem is the most useful reason why there is none.
	problem := s.verifyOwn(a)
	if problem == nil {
		return nil
	}
	if errors.Is(problem, fs.ErrNotExist) {
		problem = fmt.Errorf("no server has the archive of %s: run `skiff upgrade %s` on a server, or name a mirror", a, a.Name())
	}
	for _, m := range filter(s.members, func(m *member) bool { return m.Server && !m.Self && m.err == nil }) {
		if r, err := s.Cluster.Open(ctx, m.Peer, a); err == nil {
			if err = s.keep(a, r); err == nil {
				return nil
			}
			problem = fmt.Errorf("copy the archive of %s from %s: %w", a, m, err)
		}
	}
	from := s.spec.Mirror
	if from == "" && s.ReleasesURL != "" {
		from = s.ReleasesURL + "/download/" + a.Version
	}
	if from == "" {
		return problem
	}
	if err := s.download(ctx, a, from); err != nil {
		return fmt.Errorf("%w; the download failed: %w", problem, err)
	}
	return nil
}

func (s *step) verifyOwn(a release.Archive) error {
	f, err := s.Archives.Open(a)
	if err != nil {
		return err
	}
	defer f.Close()
	if !s.verified[a.Arch] {
		if err := a.Read(f, io.Discard); err != nil {
			return fmt.Errorf("%s on the leader: %w", f.Name(), err)
		}
	}
	s.verified[a.Arch] = true
	return nil
}

func (s *step) keep(a release.Archive, r io.ReadCloser) error {
	defer r.Close()
	err := s.Archives.Put(a, r)
	s.verified[a.Arch] = err == nil
	return err
}

// stallTimeout is how long a download may go without progress.
const stallTimeout = time.Minute

// download gets an archive from the directory at a URL, which may contain a password.
func (s *step) download(ctx context.Context, a release.Archive, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(dir, "/")+"/"+a.Name(), nil)
	if err != nil {
		return errors.New("the mirror is not a valid URL")
	}
	request.Header.Set("Accept-Encoding", "identity") // some web servers label .gz files as encoded
	stalled := time.AfterFunc(stallTimeout, cancel)
	defer stalled.Stop()
	response, err := http.DefaultClient.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	if err == nil {
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%d %s", response.StatusCode, http.StatusText(response.StatusCode))
		} else if err = s.report(ctx, Upgrading, "downloading %s", a); err == nil {
			err = s.keep(a, progressReader{response.Body, stalled})
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", request.URL.Redacted(), err)
	}
	return nil
}

// progressReader postpones a timer with each read.
type progressReader struct {
	io.ReadCloser
	stalled *time.Timer
}

// Read implements io.Reader.
func (p progressReader) Read(b []byte) (int, error) {
	p.stalled.Reset(stallTimeout)
	return p.ReadCloser.Read(b)
}
