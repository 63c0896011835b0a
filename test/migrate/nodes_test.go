package migrate

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
	"skiff/test/migrate/standin"
)

// fleet is a k3s of several boxes. Each has an application with its name and a volume, and one that could run anywhere.
type fleet struct {
	*testing.T
	boxes []*standin.Box
}

// newFleet installs a box for each role.
func newFleet(t *testing.T, roles ...string) *fleet {
	f, lan := &fleet{T: t}, host.NewNetwork(t)
	flags := []string{"--disable=traefik,metrics-server,coredns", "--kube-controller-manager-arg=node-monitor-grace-period=20s"}
	for i, role := range roles {
		b := standin.New(t, standin.Config{Network: lan, Name: []string{"one", "two", "three"}[i]})
		switch f.boxes = append(f.boxes, b); {
		case role == "agent":
			b.JoinAgent(f.boxes[0], "--node-label=room=shed")
		case i > 0:
			b.JoinServer(f.boxes[0], flags...)
		case roles[1] == "server":
			b.InstallServer(append(flags, "--cluster-init")...)
		default:
			b.InstallServer(flags...)
		}
	}
	one := f.boxes[0]
	for _, b := range f.boxes {
		one.Deploy(standin.App{Name: b.Name, Node: b.Name})
		one.Apply(fmt.Sprintf(roamer, b.Name, standin.AppImage))
		one.Eventually("kubectl wait --for=condition=Available deployment/roams-" + b.Name)
		f.write(b, "k3s")
	}
	return f
}

// roamer prefers one box, and is replaced on another as soon as that is lost. Each copy leaves a file on its box.
const roamer = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: roams-%[1]s}
spec:
  selector: {matchLabels: {app: roams-%[1]s}}
  template:
    metadata: {labels: {app: roams-%[1]s}}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[1]s]}]}}
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      volumes: [{name: data, hostPath: {path: /srv/roams-%[1]s, type: DirectoryOrCreate}}]
      containers:
      - {name: app, image: %[2]s, volumeMounts: [{name: data, mountPath: /data}]}
`

// volume returns a shell word for the directory of a box's volume. It is where k3s has it, or a link is.
func (f *fleet) volume(b *standin.Box) string {
	return "/var/lib/rancher/k3s/storage/*_" + b.Name + "_data"
}

func (f *fleet) write(b *standin.Box, text string) {
	f.Helper()
	b.Sh("cd " + f.volume(b) + " && echo " + text + " >>diary && sync diary")
}

func (f *fleet) want(what, got, want string) {
	f.Helper()
	if !regexp.MustCompile(want).MatchString(got) {
		f.Errorf("%s: got\n%s\nwant a match of %s", what, got, want)
	}
}

// refuses runs a command that must fail.
func (f *fleet) refuses(b *standin.Box, command, want string) {
	f.Helper()
	r := b.Try(command)
	if f.want(command, r.Stdout+r.Stderr, want); r.Code == 0 {
		f.Fatalf("%s: exit code 0", command)
	}
}

// run runs a command that must succeed, and logs what it prints.
func (f *fleet) run(b *standin.Box, command string) string {
	f.Helper()
	out := b.Sh(command)
	f.Logf("%s# %s\n%s", b.Name, command, out)
	return out
}

// line returns the line for a box in a command's output.
func (f *fleet) line(out string, b *standin.Box) string {
	f.Helper()
	m := regexp.MustCompile(`On ` + b.Name + ` .*\n +(.* migrate k3s .*)`).FindStringSubmatch(out)
	if m == nil {
		f.Fatalf("no line for %s in\n%s", b.Name, out)
	}
	return m[1] + " --yes"
}

// identities lists what must be the same in both clusters.
func (f *fleet) identities() string {
	list := f.boxes[0].Kubectl(`get nodes -o custom-columns=:metadata.name,:metadata.uid,:spec.podCIDR,:metadata.labels.room`) +
		f.boxes[0].Kubectl(`get pods -A -l app -o custom-columns=:metadata.namespace,:metadata.name,:metadata.uid,:spec.nodeName | grep -v kube-system`)
	return strings.Join(strings.Fields(list), " ")
}

// awaitRuns waits until each application has run n times on a box, and checks that none has ever run twice or on another box.
func (f *fleet) awaitRuns(b *standin.Box, n int, diary string) {
	f.Helper()
	for _, dir := range []string{f.volume(b), "/srv/roams-" + b.Name} {
		log := b.Eventually(fmt.Sprintf("[ $(grep -c start %[1]s/.run/log) -ge %d ] && cut -d' ' -f1 %[1]s/.run/log", dir, n))
		f.want("the runs in "+dir, log, fmt.Sprintf(`^(start\nstop\n){%d}start\n$`, n-1))
	}
	f.want("the applications that have run on "+b.Name, b.Sh("ls /srv"), "^roams-"+b.Name+"\n$")
	f.want("the volume on "+b.Name, strings.Join(strings.Fields(b.Sh("cat "+f.volume(b)+"/diary")), " "), "^"+diary+"$")
}

// needsTwo is only ready while it reaches the application on the second box through its Service.
const needsTwo = `
apiVersion: v1
kind: Pod
metadata: {name: client, namespace: two}
spec:
  nodeName: one
  volumes: [{name: data, emptyDir: {}}]
  containers:
  - name: app
    image: ` + standin.AppImage + `
    volumeMounts: [{name: data, mountPath: /data}]
    readinessProbe: {exec: {command: [sh, -c, "timeout 2 wget -q -O /dev/null http://$TWO_SERVICE_HOST/diary"]}, periodSeconds: 2, timeoutSeconds: 3}
`

// fragile cannot start without a directory.
const fragile = `---
apiVersion: v1
kind: Pod
metadata: {name: fragile}
spec:
  nodeName: two
  volumes: [{name: data, emptyDir: {}}, {name: disk, hostPath: {path: /mnt/disk, type: Directory}}]
  containers:
  - {name: app, image: ` + standin.AppImage + `, volumeMounts: [{name: data, mountPath: /data}, {name: disk, mountPath: /disk}]}
`

// TestServerAndAgent moves two boxes, of which the second fails at first, and takes them back.
func TestServerAndAgent(t *testing.T) {
	slow(t)
	f := newFleet(t, "server", "agent")
	one, two := f.boxes[0], f.boxes[1]
	two.Sh("mkdir -p /mnt/disk")
	one.Apply(needsTwo + fragile)
	one.Eventually("kubectl wait --for=condition=Ready pod/fragile")
	one.Eventually("kubectl wait -n two --for=condition=Ready pod/client")
	before := f.identities()

	f.refuses(two, "skiff migrate k3s --yes", "on a server first")
	out := f.run(one, "skiff migrate k3s --yes")
	f.want("the first box", out, "may need a box that has not moved: Pod two/client")
	line := f.line(out, two)
	status := one.Try("skiff status").Stdout
	if f.want("status", status, "node two has not moved from k3s"); f.line(status, two) != line {
		t.Errorf("another line in\n%s", status)
	}

	f.refuses(one, line, "this line is for another")

	// Nothing makes Skiff replace what k3s runs, and k3s's kubelet does not count.
	const held = "k3s may still be running"
	f.refuses(one, "skiff kubectl delete pod -l app=roams-two --force", held)
	f.refuses(one, "skiff kubectl drain two --pod-selector app=roams-two --timeout=10s", held)
	one.Sh("skiff kubectl uncordon two")
	one.Sh("skiff kubectl rollout restart deployment/roams-two")
	one.Eventually("skiff kubectl get events | grep '" + held + "'")
	one.Sh("skiff kubectl rollout undo deployment/roams-two")
	f.refuses(two, standin.Parts+"/kubectl --kubeconfig /var/lib/rancher/k3s/agent/kubelet.kubeconfig get node two", "Unauthorized|logged in")
	f.refuses(one, "skiff migrate finish --yes", "not all boxes have moved")
	f.awaitRuns(one, 2, "k3s")
	f.awaitRuns(two, 1, "k3s")

	// An attempt that fails goes back by itself. k3s then waits for a server, without its containerd.
	two.Sh("rmdir /mnt/disk")
	f.refuses(two, line+" --timeout 30s", "(?s)Pod default/fragile on two.*the move was undone")
	two.Sh("mkdir /mnt/disk && systemctl is-enabled k3s-agent")
	f.want("status", one.Try("skiff status").Stdout, "node two has not")

	f.want("the second box", f.run(two, line), "This box has moved")
	one.Eventually("skiff kubectl wait -n two --for=condition=Ready pod/client")
	f.awaitRuns(two, 3, "k3s")
	f.want("nodes and pods", f.identities(), "^"+regexp.QuoteMeta(before)+"$")
	f.write(two, "skiff")

	f.refuses(one, "skiff migrate undo --yes", "first run `skiff migrate undo` on two")
	f.run(two, "skiff migrate undo --yes")
	f.run(one, "skiff migrate undo --yes")
	f.awaitRuns(one, 3, "k3s")
	f.awaitRuns(two, 4, "k3s skiff")
	one.Kubectl("create configmap thawed")
}

// TestThreeServers moves three servers with etcd, so that k3s first keeps its quorum and then loses it.
func TestThreeServers(t *testing.T) {
	slow(t)
	f := newFleet(t, "server", "server", "server")
	one, two, three := f.boxes[0], f.boxes[1], f.boxes[2]
	before := f.identities()
	out := f.run(one, "skiff migrate k3s --yes")

	two.Eventually("kubectl get --raw /readyz") // etcd may have lost its leader
	f.refuses(two, "skiff migrate k3s --yes", `has begun on "one"`)
	f.refuses(two, f.line(out, three), "the token is not for")
	f.refuses(two, "kubectl run other --image "+standin.AppImage, "frozen-for-the-move")
	two.Eventually("kubectl get node one -o yaml | grep NoExecute") // k3s wants to replace its pods
	three.Sh("systemctl restart k3s")                               // it can start while it is frozen
	three.Eventually("kubectl get --raw /readyz")

	// A server goes back and forth. In between, Skiff has its quorum with one server again.
	f.run(two, f.line(out, two))
	f.write(two, "skiff")
	f.run(two, "skiff migrate undo --yes")
	f.awaitRuns(two, 3, "k3s skiff")
	one.Sh("skiff kubectl create configmap alone")
	f.run(two, f.line(out, two))

	// The last one has no API, and no containerd either once it has been restarted.
	three.Sh("systemctl restart --no-block k3s")
	three.Eventually("! ctr version")
	f.refuses(three, "skiff migrate k3s --yes", "prints the line for this box")
	f.run(three, f.line(out, three))
	f.awaitRuns(one, 2, "k3s")
	f.awaitRuns(two, 4, "k3s skiff")
	f.awaitRuns(three, 2, "k3s")
	f.want("nodes and pods", f.identities(), "^"+regexp.QuoteMeta(before)+"$")
	one.Eventually("[ $(skiff node list | grep -c 'leader\\|voter') = 3 ]")

	f.run(three, "skiff migrate finish --yes")
	f.refuses(two, "skiff migrate undo --yes", "was finished on another box")
	f.refuses(one, "skiff migrate undo --yes", "no way back to k3s")
	one.Sh("skiff migrate finish --yes")
	two.Sh("skiff migrate finish --yes")
}
