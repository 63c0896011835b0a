package backup

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"skiff/internal/version"
	"skiff/store/fsm"
)

const (
	headerName  = "archive.json"
	statePrefix = "state/"
	// format is the version of the archive's format. It increases when earlier releases cannot read
	// the new one. Since version 2, Secrets in the state are encrypted.
	format = 2
	// chunkSize is the size of the chunks that the state is split into.
	chunkSize = 1 << 20
	// maxFile limits the size of files that are read into memory.
	maxFile = 16 << 20
	// WorkFactor is the logarithm of scrypt's cost. 2^15 takes 32 MiB of memory and a tenth of a
	// second, which small machines can afford. The default takes 256 MiB.
	WorkFactor = 15
	// RandomWorkFactor takes 1 MiB, which even the smallest box can spare while it runs pods.
	RandomWorkFactor = 10
	// maxWorkFactor is age's own limit.
	maxWorkFactor = 22
)

// Header describes where and when an archive was made.
type Header struct {
	Format     int    `json:"format"`
	Skiff      string `json:"skiff"`
	Kubernetes string `json:"kubernetes"`
	// Time is the time of the backup by the server's clock.
	Time time.Time `json:"time"`
	// Node is the name of the server that made the archive, Cluster the ID of its store, and
	// Authority the hash of the cluster's server CA.
	Node      string `json:"node"`
	Cluster   string `json:"cluster"`
	Authority string `json:"authority"`
	// Address is the address of the server's HTTPS port, host:port. Earlier versions have not recorded
	// it.
	Address string `json:"address,omitempty"`
}

// Contents is the content of an archive.
type Contents struct {
	// Header needs neither the format nor the versions; Write sets them.
	Header Header
	// Files maps slash-separated names to content.
	Files map[string][]byte
	// State writes the cluster's state.
	State func(io.Writer) error
	// RandomPassphrase is true if Skiff has generated the passphrase, so that guessing need not be slowed down.
	RandomPassphrase bool
}

// Write writes an archive encrypted with the passphrase.
func Write(w io.Writer, passphrase string, c Contents) error {
	to, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return err
	}
	to.SetWorkFactor(WorkFactor)
	if c.RandomPassphrase {
		to.SetWorkFactor(RandomWorkFactor)
	}
	sealed, err := age.Encrypt(w, to)
	if err != nil {
		return err
	}
	if err := write(tar.NewWriter(sealed), c); err != nil {
		return fmt.Errorf("write an archive: %w", err)
	}
	return sealed.Close()
}

func write(t *tar.Writer, c Contents) error {
	c.Header.Format, c.Header.Skiff, c.Header.Kubernetes = format, version.Skiff, version.Kubernetes
	head, err := json.MarshalIndent(c.Header, "", "  ")
	if err != nil {
		return err
	}
	out := &entries{tar: t, time: c.Header.Time}
	if err := out.add(headerName, head); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(c.Files)) {
		if err := out.add(name, c.Files[name]); err != nil {
			return err
		}
	}
	state := &chunkWriter{out: out, buf: make([]byte, 0, chunkSize)}
	if err := c.State(state); err != nil {
		return err
	}
	return errors.Join(state.flush(), t.Close())
}

type entries struct {
	tar  *tar.Writer
	time time.Time
}

func (e *entries) add(name string, data []byte) error {
	err := e.tar.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(data)), ModTime: e.time})
	if err == nil {
		_, err = e.tar.Write(data)
	}
	return err
}

// chunkWriter writes a stream of unknown length as a sequence of files, because tar needs the size
// of each file in advance.
type chunkWriter struct {
	out   *entries
	buf   []byte
	count int
}

// Write implements io.Writer.
func (p *chunkWriter) Write(b []byte) (n int, err error) {
	for n < len(b) {
		part := b[n:min(len(b), n+chunkSize-len(p.buf))]
		p.buf = append(p.buf, part...)
		n += len(part)
		if len(p.buf) == chunkSize {
			if err := p.flush(); err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

func (p *chunkWriter) flush() error {
	if len(p.buf) == 0 {
		return nil
	}
	err := p.out.add(fmt.Sprintf("%s%06d", statePrefix, p.count), p.buf)
	p.buf = p.buf[:0]
	p.count++
	return err
}

// Archive is an archive that is being read. Its Read method reads the state.
type Archive struct {
	Header Header
	Files  map[string][]byte

	tar *tar.Reader
	// chunk is set while the reader is in a chunk of the state.
	chunk bool
}

// ErrPassphrase is returned if the passphrase does not match the archive.
var ErrPassphrase = errors.New("wrong passphrase for this archive")

// Open reads the header and the files of an archive, but not its state.
func Open(r io.Reader, passphrases ...string) (*Archive, error) {
	return open(r, maxWorkFactor, passphrases)
}

// OpenBounded is Open for a server, whose memory an archive must not be able to take.
func OpenBounded(r io.Reader, passphrases ...string) (*Archive, error) {
	return open(r, WorkFactor, passphrases)
}

func open(r io.Reader, maxCost int, passphrases []string) (*Archive, error) {
	by := make([]age.Identity, len(passphrases))
	for i, passphrase := range passphrases {
		identity, err := age.NewScryptIdentity(passphrase)
		if err != nil {
			return nil, err
		}
		identity.SetMaxWorkFactor(maxCost)
		by[i] = identity
	}
	plain, err := age.Decrypt(r, by...)
	if _, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
		return nil, ErrPassphrase
	}
	if err != nil {
		return nil, fmt.Errorf("not a skiff backup, or damaged: %w", err)
	}
	a := &Archive{Files: map[string][]byte{}, tar: tar.NewReader(plain)}
	if err := a.readFiles(); err != nil {
		return nil, fmt.Errorf("read the archive: %w", err)
	}
	return a, nil
}

// next advances to the next file and returns its name, "" at the end.
func (a *Archive) next() (string, error) {
	h, err := a.tar.Next()
	if errors.Is(err, io.EOF) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	a.chunk = strings.HasPrefix(h.Name, statePrefix)
	return h.Name, nil
}

func (a *Archive) readFiles() error {
	for {
		name, err := a.next()
		if err != nil {
			return err
		}
		if a.chunk || name == "" {
			break
		}
		data, err := io.ReadAll(io.LimitReader(a.tar, maxFile))
		if err != nil {
			return err
		}
		a.Files[name] = data
	}
	head := a.Files[headerName]
	delete(a.Files, headerName)
	if err := json.Unmarshal(head, &a.Header); err != nil {
		return fmt.Errorf("%s: %w", headerName, err)
	}
	if a.Header.Format > format {
		return fmt.Errorf("it has format version %d, this skiff knows up to %d: use skiff %s or a later one", a.Header.Format, format, a.Header.Skiff)
	}
	if !a.chunk {
		return errors.New("it contains no state")
	}
	return nil
}

// Verify reads the whole state and returns a summary.
func (a *Archive) Verify() (fsm.Summary, error) {
	sum, err := fsm.ReadState(a)
	if err == nil {
		_, err = io.Copy(io.Discard, a) // authenticate the rest of the file as well
	}
	return sum, err
}

// Read reads the state. At io.EOF, the whole archive has been verified.
func (a *Archive) Read(b []byte) (int, error) {
	for a.chunk {
		n, err := a.tar.Read(b)
		if !errors.Is(err, io.EOF) {
			return n, err
		}
		if n > 0 {
			return n, nil // more chunks may follow
		}
		a.chunk = false
		if _, err := a.next(); err != nil {
			return 0, err
		}
	}
	return 0, io.EOF
}
