package manifests

import (
	"errors"
	"log/slog"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/record"
)

// problem is a problem that is reported to the user.
type problem struct {
	// file is the name of the file, "" if the problem affects all files.
	file string
	text string
	// transient means that this is not an error and will resolve itself.
	transient bool
	// retry means that the problem may resolve itself without a change of the file.
	retry bool
	// ignoredIn is the object, if it was applied without some of its fields.
	ignoredIn identity
	// unserved means that the kind of a document is not served.
	unserved bool
}

// maxProblems is the maximum number of reported problems per file.
const maxProblems = 20

// reporter reports each problem once, in the log and as an event. A problem that recurs is reported again.
type reporter struct {
	log      *slog.Logger
	events   record.EventRecorder
	reported map[problem]bool
}

func (r *reporter) report(problems []problem) {
	now := map[problem]bool{}
	count := map[string]int{}
	for _, p := range problems {
		if count[p.file]++; count[p.file] > maxProblems || now[p] {
			continue
		}
		now[p] = true
		if !r.reported[p] {
			r.reportOne(p)
		}
	}
	r.reported = now
}

func (r *reporter) reportOne(p problem) {
	switch {
	case p.transient:
		r.log.Info("manifest "+p.text, "file", p.file)
	case p.file == "":
		r.log.Warn("cannot apply manifests", "err", p.text)
	default:
		r.log.Warn("manifest was not applied completely", "file", p.file, "err", p.text)
		r.events.Event(problemsObject(), corev1.EventTypeWarning, "ManifestNotApplied", p.file+": "+p.text)
	}
}

// explain returns the message of an API error without the rejected patch, which is long and may
// contain secrets.
func explain(err error) string {
	var status apierrors.APIStatus
	if !errors.As(err, &status) || status.Status().Details == nil {
		return err.Error()
	}
	for _, c := range status.Status().Details.Causes {
		value, ok := strings.CutPrefix(c.Message, "Invalid value: ")
		if quoted, err := strconv.QuotedPrefix(value); ok && err == nil && c.Field == "patch" {
			return strings.TrimPrefix(value[len(quoted):], ": ")
		}
	}
	return err.Error()
}
