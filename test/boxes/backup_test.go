package boxes

import (
	"strings"
	"testing"

	"skiff/test/boxes/machine"
)

// TestBackup backs up and restores a volume with more data than the box has memory, while its other pods run.
func TestBackup(t *testing.T) {
	t.Parallel()
	of := machine.Model{Arch: "arm64", Kernel: machine.CommonKernel, Megabytes: 256}
	m := machine.New(t, of, filesFor(t, of))
	m.Run("bin/skiff install --backup-to /backups --volume-backup-interval 0")
	b := serveWeb(t, m)
	b.Run(`skiff kubectl create --validate=false -f - <<'END'
{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "log"}, "spec": {"selector": {"matchLabels": {"app": "log"}},
	"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}],
	"template": {"metadata": {"labels": {"app": "log"}}, "spec": {"containers": [{"name": "main", "image": "` + busyboxImage + `",
		"command": ["sh", "-c", "trap exit TERM; while sleep 1; do echo >>/data/log; done"], "volumeMounts": [{"name": "data", "mountPath": "/data"}]}]}}}}
END`)
	const inVolume, sum = "cd /var/lib/skiff/volumes/default_* && ", "cat large small* | md5sum"
	b.Eventually("the pod writes", func() error {
		_, err := b.Try(inVolume + "ls log")
		return err
	})
	before := b.Run(inVolume + "dd if=/dev/urandom of=large bs=1M count=260 2>/dev/null; for i in `seq 2000`; do echo $i >small$i; done; " + sum)
	out := b.Run("time skiff volume backup data-log-0")
	if t.Log(out); !strings.Contains(out, "(frozen)") {
		t.Error("the pod was not frozen")
	}
	t.Log(b.Run(inVolume + "rm large; cd /; time skiff volume restore data-log-0"))
	if after := b.Run(inVolume + sum); after != before {
		t.Errorf("the files have the checksum %s, and had %s", after, before)
	}
	b.awaitWeb()
	b.expectNoOOMKill()
}
