package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/chans"
	"skiff/internal/printable"
	"skiff/internal/protocol/backupjob"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/volumeadmin"
)

// followPatience is how long the API server may be away, as during an election.
const followPatience = time.Minute

// followPeriod returns the time between two polls of an order. It grows, because on a small box the requests take CPU
// time from the job.
func followPeriod(elapsed time.Duration) time.Duration {
	return min(max(elapsed/50, 200*time.Millisecond), 2*time.Second)
}

// follow shows the progress of orders until they have ended.
func (d *dataClient) follow(tickets []volumeadmin.Ticket) (err error) {
	for _, t := range tickets {
		outcome, failed := d.await(t)
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %s: %w", d.what, t.Claim, failed))
		} else {
			fmt.Fprintln(d.App.Writer, printable.Text(outcome))
		}
	}
	return err
}

func (d *dataClient) await(t volumeadmin.Ticket) (string, error) {
	line := progressLine{w: d.App.ErrWriter, terminal: isTerminal(os.Stderr), shown: time.Now()}
	defer line.show("")
	began := time.Now()
	for answered := began; chans.Sleep(d.Context.Context, followPeriod(time.Since(began))); {
		pv, err := d.client.CoreV1().PersistentVolumes().Get(d.Context.Context, t.Volume, metav1.GetOptions{})
		if apierrors.IsNotFound(err) || err != nil && time.Since(answered) > followPatience {
			return "", err
		} else if err != nil {
			continue
		}
		answered = time.Now()
		s := volumedata.StatusOf(pv)
		switch {
		case t.Transfer == "" && s.Backup.Answered >= t.Backup:
			return backupOutcome(t.Claim, s.Backup, d.order.Verify)
		case t.Transfer == "":
			line.show(t.Claim + ": backing up" + amount(s.Backup.Progress, s.Backup.Latest.Bytes))
		case s.Transfer.ID == t.Transfer && s.Transfer.Error != "":
			return "", fmt.Errorf("%s; this is tried again, and its pods wait", s.Transfer.Error)
		case s.Transfer.ID == t.Transfer:
			line.show(t.Claim + ": " + describeTransfer(s.Transfer))
		case s.Last.ID != t.Transfer:
			return "", errors.New("it was called off, or another order has followed; see `skiff volume list`")
		default:
			return transferOutcome(t.Claim, s.Last, pv)
		}
	}
	return "", errors.New("it goes on in the background: `skiff volume list` shows how far it is, and `skiff volume cancel` ends a move or a restore")
}

func amount(p backupjob.Progress, total int64) string {
	switch {
	case p.Bytes <= 0:
		return ""
	case p.Bytes > total:
		return ", " + printable.Bytes(p.Bytes)
	}
	return fmt.Sprintf(", %s of %s", printable.Bytes(p.Bytes), printable.Bytes(total))
}

func describeTransfer(t volumedata.Transfer) string {
	step := map[volumedata.Phase]string{
		volumedata.Copying: amount(t.Progress, t.From.Bytes), volumedata.Copied: ", waiting for the pod's other volumes", volumedata.Stopping: ", stopping its pods",
	}[t.Phase]
	return fmt.Sprintf("%s to %s%s", t.Kind, t.To.Node, step)
}

func backupOutcome(claim string, b volumedata.Backup, verified bool) (string, error) {
	if b.Error != "" || verified && b.Damage != "" {
		return "", errors.New(cmp.Or(b.Error, b.Damage))
	}
	s := b.Latest
	text := fmt.Sprintf("Backed up PVC %s as %s (%s): %s, of which %s were sent to %s.", claim, s.ID.Short(), s.How(), printable.Bytes(s.Bytes), printable.Bytes(s.Added), s.Target)
	if verified {
		text += " All of its backups there are intact."
	}
	if b.Warning != "" {
		text += "\nWarning: it may not be consistent, because " + b.Warning + "."
	}
	if b.SameDisk {
		text += "\nWarning: that is the disk of the volume itself."
	}
	return text, nil
}

func transferOutcome(claim string, t volumedata.Transfer, pv *corev1.PersistentVolume) (string, error) {
	if t.Error != "" {
		return "", fmt.Errorf("%s; the volume is unchanged", t.Error)
	}
	text := fmt.Sprintf("PVC %s is on node %s, in %s", claim, t.To.Node, cmp.Or(volumeapi.FolderOf(pv), filepath.Dir(volumeapi.PathOf(pv))))
	if !t.From.Time.IsZero() {
		text += ", with its data of " + t.From.Time.Local().Format(time.DateTime)
	}
	if t.Kind == volumedata.Restore {
		text += fmt.Sprintf(" (backup %s, %s)", t.From.ID.Short(), t.From.How())
	}
	if former := volumedata.StatusOf(pv).Former; len(former) > 0 && t.Kind != volumedata.Move {
		text += fmt.Sprintf(".\nIf its pods lack an image that only node %s had, `skiff backup images %[1]s` has it", former[len(former)-1])
	}
	if folder := volumeapi.FolderOf(pv); folder != "" {
		text += ".\nWhat it had before stays until you delete it: next to it as ." + filepath.Base(folder) + ".replaced-TIME or, if that was on another node, in its folder there"
	} else if !t.Empty {
		text += ".\nWhat it had before goes to the trash: skiff volume list --deleted"
	} else if t.From.Target != "" {
		text += ".\nIf it was deleted recently, the trash has newer data: skiff volume list --deleted"
	}
	return text, nil
}

// progressLine is one line that changes on a terminal. Elsewhere, it is a new one now and then.
type progressLine struct {
	w        io.Writer
	terminal bool
	text     string
	shown    time.Time
}

func (l *progressLine) show(text string) {
	switch {
	case text == l.text:
		return
	case l.terminal:
		fmt.Fprint(l.w, "\r\x1b[K", printable.Text(text))
	case text == "" || time.Since(l.shown) < 3*time.Second:
		return
	default:
		fmt.Fprintln(l.w, printable.Text(text))
	}
	l.text, l.shown = text, time.Now()
}
