package upgrade

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"skiff/internal/files/atomicfile"
)

// RecordFile is the file in the data directory that has the progress of the member's upgrade.
const RecordFile = "upgrade.json"

// record is the content of RecordFile.
type record struct {
	// Phase is Prepared, Trying or Failed. Later phases follow from which executable runs.
	Phase Phase `json:"phase"`
	// From is the version that has written the record, and To that of the candidate.
	From string `json:"from"`
	To   string `json:"to"`
	// Attempt and Timeout are those of the request.
	Attempt string        `json:"attempt,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"`
	// Starts counts the starts of the candidate.
	Starts  int    `json:"starts,omitempty"`
	Failure string `json:"failure,omitempty"`
}

func (m *Member) recordPath() string { return filepath.Join(m.cfg.DataDir, RecordFile) }

// readRecord returns the record, which is zero if there is none that this version has written.
func (m *Member) readRecord() (r record) {
	if atomicfile.ReadJSON(m.recordPath(), &r) != nil || r.From != m.cfg.Version {
		return record{}
	}
	return r
}

func (m *Member) writeRecord(r record) error {
	r.From = m.cfg.Version
	return atomicfile.WriteJSON(m.recordPath(), r)
}

// maxFailure limits the text of a failure in bytes, so that an answer with it fits into maxLine.
const maxFailure = 600

// fail gives up on the candidate. Removing it comes first: that works on a full disk, and is all that the
// next start needs to know.
func (m *Member) fail(r record, cause error) {
	slog.Error("the upgrade has failed, keeping this version", "version", m.cfg.Version, "to", r.To, "err", cause)
	text := strings.Join(strings.Fields(cause.Error()), " ")
	r.Phase, r.Failure = Failed, strings.ToValidUTF8(text[:min(len(text), maxFailure)], "")
	if err := errors.Join(removeFile(m.candidate), m.writeRecord(r)); err != nil {
		slog.Warn("cannot record the failure of the upgrade", "err", err)
	}
}

// discard removes the candidate and the record. Without a record, a candidate belongs to `skiff install`.
func (m *Member) discard() error {
	if !exists(m.recordPath()) {
		return nil
	}
	if err := removeFile(m.candidate); err != nil {
		return err
	}
	return removeFile(m.recordPath())
}

func removeFile(path string) error {
	if err := os.Remove(path); err != nil && exists(path) {
		return err
	}
	return nil
}
