// Package halt ends a node of k3s, and removes what it has put into the kernel. It deletes no files of k3s.
//
//	err := halt.Pause(pid)				// its kubelet restarts nothing; containerd goes on
//	err = halt.StopPods(ctx, runtime, kubeletDir, note)	// as a kubelet would
//	err = halt.Kill(ctx, pid, socket, kubeletDir)	// nothing of it runs afterwards
//	err = halt.Unmount(prefixes...)
//	err = halt.ClearNetwork(ctx, network)
//
// k3s-killall.sh does the like with SIGKILL alone, which a database takes for a crash.
package halt
