package cli

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"skiff/internal/cli/status"
	"skiff/runtime/instance"
)

// ofKubectl are commands of kubectl that people type without it.
var ofKubectl = []string{
	"annotate", "apply", "attach", "cordon", "cp", "create", "delete", "describe", "drain", "edit", "exec", "explain", "expose", "get", "label", "patch",
	"port-forward", "rollout", "scale", "taint", "top", "uncordon", "wait",
}

// elsewhere maps commands of k3s, Docker, kubeadm and init systems to what does the same here. START, STOP
// and LOG stand for how to start and stop the server or agent on this box, and to see its log.
var elsewhere = map[string]string{
	"init":    "`skiff install` starts a cluster",
	"join":    "`skiff install --server https://HOST:6443 --token TOKEN` joins a cluster; `skiff token create` on a server prints the token",
	"promote": "`skiff rejoin server --server https://HOST:6443 --token TOKEN` makes this agent a server",
	"demote":  "`skiff rejoin agent --server https://HOST:6443 --token TOKEN` makes this server an agent",
	"start":   "START",
	"up":      "START",
	"run":     "START; `skiff kubectl run NAME --image IMAGE` runs a container",
	"down":    "STOP",
	"restart": "STOP, and START",
	"log":     "LOG",
	"logs":    "LOG",

	"update": "`skiff upgrade` upgrades the cluster, and `skiff install` of the newer version only this box",

	"ps":       "`skiff kubectl get pods -A` lists the pods",
	"info":     "`skiff status` shows the state of this box",
	"inspect":  "`skiff status` shows the state of this box",
	"image":    "`skiff images` manages images",
	"import":   "`skiff images import FILE` imports an image",
	"load":     "`skiff images import FILE` imports an image",
	"pull":     "`skiff images pull NAME` pulls an image",
	"ctr":      "`skiff images` manages images, and `skiff kubectl` shows what is running",
	"crictl":   "`skiff images` manages images, and `skiff kubectl` shows what is running",
	"nerdctl":  "`skiff images` manages images, and `skiff kubectl` shows what is running",
	"snapshot": "`skiff backup` makes, lists and restores backups",
	"restore":  "`skiff backup restore FILE` restores a backup",
	"licenses": "`skiff version --licenses` prints the licenses",

	"check-config":    "`skiff check` checks whether this box can run skiff",
	"etcd-snapshot":   "`skiff backup` makes, lists and restores backups",
	"secrets-encrypt": "`skiff secrets` shows and rotates the keys that encrypt Secrets",
}

// insteadOf returns what does here what a command does in another program, "" if that is unknown.
func insteadOf(name string) string {
	if slices.Contains(ofKubectl, name) {
		return fmt.Sprintf("kubectl's commands run as `skiff kubectl %s`", name)
	}
	text := elsewhere[name]
	if text == "" {
		return ""
	}
	i, err := status.ReadInstance(cmp.Or(os.Getenv(env(flagDataDir)[0]), instance.DefaultDataDir))
	if err != nil {
		i = status.Instance{}
	}
	i.FindCommands()
	start, stop, log := "`skiff install` starts a cluster as a service, and `skiff server` in this terminal", "Ctrl-C stops skiff; containers keep running", "`skiff kubectl logs POD` shows the log of a pod"
	if i.Role() != "" {
		start = fmt.Sprintf("`%s` starts the %s on this box", i.Start, i.Role())
	}
	if i.Stop != "" {
		stop = fmt.Sprintf("`%s` stops the %s on this box; containers keep running", i.Stop, i.Role())
	}
	if i.Log != "" {
		log = fmt.Sprintf("`%s` shows the log of the %s on this box, and `skiff kubectl logs POD` that of a pod", i.Log, i.Role())
	}
	return strings.NewReplacer("START", start, "STOP", stop, "LOG", log).Replace(text)
}
