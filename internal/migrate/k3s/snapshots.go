package k3s

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
)

func (p *Plan) backupInterval(s Setting) {
	switch interval := cronInterval(s.value()); {
	case p.node.Settings.Bool("etcd-disable-snapshots"):
		p.say(Needless, "not needed: snapshots are disabled")
	case interval == "":
		p.say(Lost, "Skiff has an interval instead of a schedule; set `--backup-interval` if 12h does not suit you")
	default:
		p.set("backup-interval", interval)
	}
}

// cronInterval returns the time between the runs of a regular schedule, "" for others.
func cronInterval(schedule string) string {
	if every, ok := strings.CutPrefix(schedule, "@every "); ok {
		return every
	}
	// The shape of a schedule has N for each number that only says when, and / for a step.
	shape, step := "", ""
	for field := range strings.FieldsSeq(schedule) {
		if _, err := strconv.Atoi(field); err == nil {
			field = "N"
		} else if n, ok := strings.CutPrefix(field, "*/"); ok {
			field, step = "/", n
		}
		shape += field
	}
	return map[string]string{
		"/****": step + "m", "N/***": step + "h", "*/***": step + "h", // k3s's help had this for "every 5 hours"
		"N****": "1h", "@hourly": "1h", "NN***": "24h", "@daily": "24h", "@midnight": "24h", "NN**N": "168h", "@weekly": "168h",
	}[shape]
}

func (p *Plan) backupDir(s Setting) {
	switch {
	case p.usesBucket():
		p.say(Lost, "backups go to one place, which is the bucket")
	case p.node.Removes(s.value()):
		p.say(Needless, "not needed: backups are in Skiff's data directory")
	default:
		p.set("backup-to", s.value())
		p.withoutVolumes()
	}
}

// withoutVolumes keeps the data of volumes out of a place that was chosen for small snapshots.
func (p *Plan) withoutVolumes() {
	p.set("volume-backup-interval", "0")
	p.say(Kept, "remove the latter to back up volumes there too")
}

// usesBucket reports whether k3s has a bucket that Skiff can reach.
func (p *Plan) usesBucket() bool {
	s := p.node.Settings
	return s.Bool("etcd-s3") && s.Get("etcd-s3-bucket") != "" && !s.Bool("etcd-s3-skip-ssl-verify") &&
		!slices.ContainsFunc([]string{"etcd-s3-endpoint-ca", "etcd-s3-session-token"}, func(key string) bool { return s.Get(key) != "" })
}

func (p *Plan) backupBucket(s Setting) {
	if !p.usesBucket() {
		p.say(Lost, "backups stay on this box until you set `--backup-to`, because Skiff cannot reach the bucket with k3s's settings")
		return
	}
	p.setBucket(s)
	p.withoutVolumes()
}

func (p *Plan) setBucket(Setting) {
	p.set("backup-to", "s3://"+path.Join(p.node.Settings.Get("etcd-s3-bucket"), p.node.Settings.Get("etcd-s3-folder")))
}

func (p *Plan) bucketEndpoint(Setting) {
	const aws = "s3.amazonaws.com"
	switch host := cmp.Or(p.node.Settings.Get("etcd-s3-endpoint"), aws); {
	case host == aws:
		p.say(Needless, "not needed: AWS is the default")
	case p.node.Settings.Bool("etcd-s3-insecure"):
		p.set("backup-s3-endpoint", "http://"+host)
	default:
		p.set("backup-s3-endpoint", "https://"+host)
	}
}

// forBucket converts a setting only if the bucket comes along.
func forBucket(convert func(*Plan, Setting)) func(*Plan, Setting) {
	return func(p *Plan, s Setting) {
		if p.usesBucket() {
			convert(p, s)
		} else {
			p.say(Needless, "not needed: backups stay on this box")
		}
	}
}

func ofBucket(k key) key {
	k.convert = forBucket(k.convert)
	return k
}
