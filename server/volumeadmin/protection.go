package volumeadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/texts"
	"skiff/server/backup"
)

// A backup or a standby is overdue after two intervals and this much.
const backupGrace, standbyGrace = 10 * time.Minute, time.Minute

// backupOptions returns those of the cluster, nil if no server has backup-to.
func (s *Server) backupOptions(ctx context.Context) (options *backup.VolumeOptions, err error) {
	targets, err := s.Repositories.Targets(ctx)
	for _, t := range targets {
		options = cmp.Or(options, t.Volumes)
	}
	return options, err
}

// wayBack says how a claim gets data again if its own is lost. It gives no command for a copy on a node that is not reachable.
func wayBack(claim string, s volumedata.Status, reachable func(node string) bool) string {
	at, onNode := backup.OnNode(s.Backup.Latest.Target)
	away := onNode && !reachable(at.Node)
	switch standby, saved := s.Standby.Time, s.Backup.Latest.Time; {
	case s.Elsewhere != "":
		return fmt.Sprintf("if the data is lost, go on with that on node %s, which may be the newest: skiff volume failover %s --node %[1]s", s.Elsewhere, claim)
	case !standby.IsZero() && (standby.After(saved) || away) && reachable(s.Standby.Node):
		return fmt.Sprintf("if the data is lost, go on with the standby of %s: skiff volume failover %s", ago(standby), claim)
	case away:
		return fmt.Sprintf("if the data is lost, you need the backup of %s, which is out of reach until node %s is back", ago(saved), at.Node)
	case !saved.IsZero():
		return fmt.Sprintf("if the data is lost, go on with the backup of %s: skiff volume restore %s", ago(saved), claim)
	}
	return "if the data is lost, look for a backup: skiff volume backups " + claim
}

func ago(t time.Time) string { return duration.HumanDuration(max(time.Since(t), 0)) + " ago" }

// addProtection adds the state of backups and standbys to a report. options may be nil.
func (r *Report) addProtection(o objects, classes []storagev1.StorageClass, options *backup.VolumeOptions) {
	var saved, unsaved, sameDisk []string
	for i := range r.Volumes {
		v := &r.Volumes[i]
		pv, claim := o.after[v.Name], o.claims[v.ClaimKey()]
		if pv == nil || claim == nil || claim.Spec.VolumeName != v.Name || v.State == Deleted || volumeapi.IsEphemeral(claim) {
			continue
		}
		var parameters map[string]string
		var missing error
		if i := slices.IndexFunc(classes, func(c storagev1.StorageClass) bool { return c.Name == pv.Spec.StorageClassName }); i >= 0 {
			parameters = classes[i].Parameters
		} else if pv.Spec.StorageClassName != "" && (options != nil || v.Data.Standby.Node != "") {
			missing = fmt.Errorf("its StorageClass %s does not exist", pv.Spec.StorageClassName)
		}
		policy, invalid := volumedata.PolicyOf(parameters, claim.Annotations)
		invalid = cmp.Or(invalid, policy.FitTo(pv))
		c := protection{Volume: v, Policy: policy, created: pv.CreationTimestamp.Time, reachable: o.reachable}
		if v.Protected, invalid = !policy.NoBackup, cmp.Or(invalid, missing); invalid != nil {
			c.add("VolumeSettingInvalid", "correct it; until then, no old backup is removed", "has an invalid setting: %s", invalid)
		}
		if at, onNode := backup.OnNode(v.Data.Backup.Latest.Target); onNode && v.Protected && options != nil && !o.reachable(at.Node) {
			c.overdue = true
			c.add("VolumeBackupFailing", "bring it back, or change backup-to", "has its backups on node %s, which does not answer or has left the cluster", at.Node).Node = at.Node
		}
		c.check(options)
		switch r.Problems = append(r.Problems, c.problems...); {
		case policy.NoBackup:
		case options == nil || v.Data.Backup.Latest.Time.IsZero() || c.overdue:
			unsaved = append(unsaved, v.ClaimKey())
		case v.Data.Backup.SameDisk:
			sameDisk = append(sameDisk, v.ClaimKey())
		default:
			saved = append(saved, v.ClaimKey())
		}
	}
	r.Backups = summarize(options != nil, len(saved), unsaved, sameDisk)
	if len(sameDisk) > 0 {
		r.Problems = append(r.Problems, volumeapi.Problem{
			Name: "BackupsOnSameDisk", What: "all backups of PVC " + some(sameDisk) + " are on the disk that they protect", Do: "set backup-to to another disk, another node (node://NAME) or a bucket",
		})
	}
}

func summarize(configured bool, saved int, unsaved, sameDisk []string) string {
	switch all := saved + len(unsaved) + len(sameDisk); {
	case !configured && all > 0:
		return "none of PVC " + some(unsaved) + ", and those of the cluster are on the disk that they protect: set backup-to"
	case len(unsaved) > 0:
		return fmt.Sprintf("%d of %d volumes; no recent one of PVC %s", all-len(unsaved), all, some(unsaved))
	case all > 0:
		return fmt.Sprintf("%d of %[1]d volumes", all)
	}
	return ""
}

func some(names []string) string { return texts.Some(names, maxProblems) }

// protection finds what is wrong with the copies of one volume.
type protection struct {
	*Volume
	volumedata.Policy
	created   time.Time
	reachable func(node string) bool
	overdue   bool
	problems  []volumeapi.Problem
}

// add adds a problem. What follows the last colon of format is a quote.
func (c *protection) add(name, do, format string, args ...any) *volumeapi.Problem {
	p := volumeapi.Problem{Name: name, Claim: c.ClaimKey(), Node: c.Node, What: "PVC " + c.ClaimKey() + " " + fmt.Sprintf(format, args...), Do: do}
	if strings.HasSuffix(format, ": %s") {
		p.Quote = fmt.Sprint(args[len(args)-1])
	}
	c.problems = append(c.problems, p)
	return &c.problems[len(c.problems)-1]
}

func (c *protection) check(options *backup.VolumeOptions) {
	s, claim := c.Data, c.ClaimKey()
	switch t := s.Transfer; {
	case t.Error != "":
		c.add("VolumeTransferPending", "it is tried again; or restore another backup, or run: skiff volume cancel "+claim, "is waiting for the %s, which fails: %s", t, t.Error)
		return
	case t.Empty || t.ID != "" && c.State != State(corev1.VolumeBound):
		c.add("VolumeTransferPending", "wait; `skiff volume list` shows how far it is", "is waiting for the %s", t).Passing = true
		return
	case s.Elsewhere != "":
		c.add("VolumeOnTwoNodes", fmt.Sprintf("compare them, and if that one is right: skiff volume failover %s --node %s; otherwise move its directory on that node to another place", claim, s.Elsewhere),
			"belongs on node %s, but node %s says that it has its data too, perhaps in its trash, as after a restore of the cluster to a time before a move", c.Node, s.Elsewhere)
	}
	switch {
	case c.deserted:
		c.add("VolumeUnreachable", "restart skiff there, or join that node again under its name; "+wayBack(claim, s, c.reachable), "is on node %s, which has left the cluster", c.Node)
	case c.State == Unknown:
		c.add("VolumeUnreachable", "bring the node back; "+wayBack(claim, s, c.reachable), "is on node %s, which does not answer or lacks a disk", c.Node)
	case c.State != Missing:
		c.checkCopies(options)
	}
}

func (c *protection) checkCopies(options *backup.VolumeOptions) {
	c.checkStandby()
	switch {
	case c.NoBackup || c.overdue:
	case options != nil:
		c.checkBackup(cmp.Or(c.Interval, options.Interval))
	case !c.Data.Backup.Latest.Time.IsZero():
		c.add("VolumeBackupFailing", "set it again, or annotate the PVC with "+volumedata.Prefix+"backup=false", "is no longer backed up, because no server has backup-to")
	}
}

func (c *protection) checkBackup(interval time.Duration) {
	b, retry := c.Data.Backup, "skiff volume backup "+c.ClaimKey()
	last := "has no backup"
	if !b.Latest.Time.IsZero() {
		last = "was last backed up " + ago(b.Latest.Time)
	}
	switch c.overdue = interval > 0 && time.Since(cmp.Or(b.Latest.Time, c.created.Add(-2*interval))) > 2*interval+backupGrace; {
	case b.Error != "":
		c.add("VolumeBackupFailing", "correct that, and run: "+retry, "%s, and the last attempt has failed: %s", last, b.Error)
	case c.overdue:
		c.add("VolumeBackupFailing", retry, "%s", last)
	case b.Warning != "":
		c.add("VolumeBackupInconsistent", fmt.Sprintf("raise its annotation %smax-freeze, or use XFS or Btrfs; set it to 0 if a hook makes a dump", volumedata.Prefix), "has a backup that may not be consistent: %s", b.Warning)
	}
	if b.Damage != "" {
		c.add("VolumeBackupDamaged", "check that disk, and run: "+retry+" --verify", "has had damaged backups: %s", b.Damage)
	}
}

func (c *protection) checkStandby() {
	s, do := c.Data.Standby, "it is tried again; see: skiff kubectl describe pvc -n "+c.Namespace+" "+c.Claim
	switch {
	case !c.Standby:
	case s.Time.IsZero():
		c.add("StandbyStale", do, "has no standby yet: %s", cmp.Or(s.Error, "it is being copied")).Passing = s.Error == ""
	case s.Error != "" || time.Since(s.Time) > 2*c.StandbyInterval+standbyGrace:
		c.add("StandbyStale", do, "has a standby of %s on node %s: %s", ago(s.Time), s.Node, cmp.Or(s.Error, "copying takes longer than its interval")).Node = s.Node
	}
}
