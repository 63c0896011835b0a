package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"skiff/internal/migrate/boxes"
	"skiff/internal/migrate/k3s"
	"skiff/internal/migrate/move"
	"skiff/internal/migrate/objects"
	"skiff/internal/printable"
	"skiff/server/seed"
)

// moveReport is the report before a move, the worst first.
type moveReport struct {
	heading, outlook                                       string
	blocks, cannot, mind, replaced, settings, comes, later reportSection
}

// reportSection has the lines that are always shown, and those that are shown on request.
type reportSection struct{ lines, details []string }

func (s *reportSection) addf(format string, args ...any) {
	s.lines = append(s.lines, fmt.Sprintf(format, args...))
}

func (s *reportSection) detailf(format string, args ...any) {
	s.details = append(s.details, fmt.Sprintf(format, args...))
}

func (r *moveReport) write(w io.Writer, details bool) {
	fmt.Fprintln(w, r.heading)
	left := 0
	for _, s := range []struct {
		title string
		reportSection
		// most limits the lines without details.
		most int
	}{
		{"Stops the move", r.blocks, 100}, {"Cannot come", r.cannot, 20}, {"Needs your attention", r.mind, 15}, {"Replaced by built-in parts", r.replaced, 20},
		{"Settings", r.settings, 100}, {"Comes along", r.comes, 20}, {"Moves later, with a line that is printed at the end", r.later, 20},
	} {
		lines := slices.Concat(s.lines, s.details)
		if !details {
			shown := s.lines[:min(len(s.lines), s.most)]
			if left += len(lines) - len(shown); len(shown) < len(s.lines) {
				shown = append(slices.Clone(shown), fmt.Sprintf("and %d more", len(s.lines)-len(shown)))
			}
			lines = shown
		}
		if len(lines) > 0 {
			fmt.Fprintf(w, "\n%s:\n  %s\n", s.title, printable.Text(strings.Join(lines, "\n  ")))
		}
	}
	if fmt.Fprintln(w); left > 0 {
		fmt.Fprintf(w, "--details shows %s.\n", counted(left, "more line"))
	}
	if len(r.blocks.lines) == 0 {
		fmt.Fprintln(w, r.outlook)
	}
}

func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// report tries the objects in a store in memory, and says what a move would do.
func (b *k3sBox) report(ctx context.Context) (*moveReport, error) {
	r := &moveReport{
		heading: fmt.Sprintf("k3s %s on %s", b.version, b.node.Name),
		outlook: fmt.Sprintf("The applications stop, and start again in Skiff. If they are not ready after %s, k3s runs again.", b.journal.Timeout),
	}
	r.blocks.lines = b.blockers
	if b.journal.Line != nil {
		b.reportNode(r)
	} else if err := b.reportObjects(ctx, r); err != nil {
		return nil, err
	}
	r.addSettings(b.settings)
	if b.hasFlannel() {
		r.replaced.addf("flannel")
	}
	r.addData(b.placement)
	r.addImages(b.images)
	if b.grace > time.Minute {
		r.mind.addf("pod %s may take %s to stop, and the others are down meanwhile", b.slowest, b.grace)
	}
	r.mind.lines = append(r.mind.lines, b.warnings...)
	for _, other := range b.others {
		r.later.addf("%s (%s)", other.Node, other.Role)
		if other.Silent { // first, so that it is always shown
			r.mind.lines = slices.Insert(r.mind.lines, 0, fmt.Sprintf("node %[1]s does not report. While it waits to move, applications that do not get ready cause no undo, "+
				"and the move cannot finish; if it is gone for good, or was this box's name, first run `k3s kubectl delete node %[1]s`", other.Node))
		}
	}
	if len(b.others) > 0 {
		r.outlook = "The applications on this box stop, and start again in Skiff. Those on the others keep running, but the two halves cannot reach each other\nand k3s accepts no changes, so move all boxes in one sitting."
	}
	return r, nil
}

func (b *k3sBox) reportObjects(ctx context.Context, r *moveReport) error {
	in, err := b.seedInput(&b.parsed)
	if err != nil {
		return err
	}
	trial, err := seed.Try(ctx, in)
	if err != nil {
		return fmt.Errorf("try the objects of k3s: %w", err)
	}
	if err := boxes.CheckHeld(b.others, trial.Notes); err != nil {
		return err
	}
	r.heading += ", with " + string(b.node.Datastore())
	unread := slices.DeleteFunc(slices.Clone(b.unread), func(api objects.Note) bool {
		return slices.ContainsFunc(b.plan.Notes, func(n objects.Note) bool { return n.Ref == api.Ref && n.Fate != objects.Comes })
	})
	r.addNotes(slices.Concat(trial.Notes, b.plan.Notes, unread))
	r.comes.addf("%s, with their UIDs and addresses", counted(trial.Stored, "object"))
	r.comes.addf("kubeconfigs and tokens, until `skiff certificate rotate-ca`")
	if end := b.node.AdminExpiry(); !end.IsZero() {
		r.mind.addf("k3s.yaml and its copies stop working by %s, because nothing renews their certificate: use Skiff's kubeconfig before then", end.Format(time.DateOnly))
	}
	r.comes.addf("%s that must be ready again", counted(len(b.plan.Ready), "application"))
	for _, w := range b.plan.Ready {
		r.comes.detailf("%s: %s", w.Ref, counted(w.Ready, "ready pod"))
	}
	resources := map[string]int{}
	for _, o := range b.plan.Objects {
		resources[o.GroupResource().String()]++
	}
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		r.comes.detailf("%s: %d", name, resources[name])
	}
	return nil
}

func (r *moveReport) addNotes(notes []objects.Note) {
	parts := map[string]int{}
	for i, line := range noteLines(notes) {
		switch n := notes[i]; n.Fate {
		case objects.Cannot:
			r.cannot.addf("%s", line)
		case objects.Comes:
			r.mind.addf("%s", line)
		case objects.Replaced:
			if parts[n.By]++; n.Text != "" {
				r.mind.addf("%s", line)
			} else {
				r.replaced.detailf("%s: %s", n.By, line)
			}
		case objects.Remade:
		}
	}
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		r.replaced.addf("%s (%s)", part, counted(parts[part], "object"))
	}
}

func (r *moveReport) addSettings(p *k3s.Plan) {
	for i, l := range slices.Concat(p.Settings, p.Skipped) {
		switch isFile := i >= len(p.Settings); {
		case l.Outcome == k3s.Blocks:
		case l.Outcome == k3s.Lost:
			r.cannot.addf("%s: %s", l.What, l.Text)
		case isFile && l.Outcome == k3s.Kept:
			r.mind.addf("%s: %s", l.What, l.Text)
		case isFile, l.Source == "default":
			r.settings.detailf("%s → %s", l.What, l.Text)
		default:
			r.settings.addf("%s → %s", l.What, l.Text)
		}
	}
	kinds := map[string]int{}
	for _, f := range p.Files {
		kinds[f.Kind]++
		r.comes.detailf("%s → %s", f.From, f.To)
	}
	if len(p.Files) > 0 {
		r.comes.addf("%s (%s)", counted(len(p.Files), "file"), strings.Join(slices.Sorted(maps.Keys(kinds)), ", "))
	}
}

func (r *moveReport) addData(p *move.Placement) {
	volumes := 0
	for _, m := range p.Moves {
		switch {
		case m.Kind == move.Other:
			r.mind.addf("%s is no volume of local-path: it moves to %s, and a link stays", m.From, m.To)
		case m.Kind == move.Volume:
			volumes++
			r.comes.detailf("volume of PVC %s → %s", m.Claim, m.To)
		}
	}
	r.comes.addf("%s, without a copy", counted(volumes, "local-path volume"))
	for _, path := range p.InReach {
		r.mind.addf("%s is on a disk or behind a link inside k3s's directory, and has to stay there: never delete that directory by hand", path)
	}
}

func (r *moveReport) addImages(lines []k3s.Line) {
	for _, l := range lines {
		if l.Outcome == k3s.Kept {
			r.comes.addf("%s: %s", l.What, l.Text)
		} else if l.Outcome == k3s.Lost {
			r.cannot.addf("%s: %s", l.What, l.Text)
		}
	}
}
