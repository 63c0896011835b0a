// Package pod runs the pods of a node. It starts and stops containers to match the pods in the
// API, and reports their status to the API.
//
// Each pod has a worker, which is an actor. Everything that concerns the pod is a message in the
// worker's inbox: a changed object, a container that exited, a probe result, a timer, or the end of
// an operation. A goroutine exists only while the inbox is not empty. It processes the messages,
// compares the actual with the desired state, and starts the next operation:
//
//	                 ┌──────────────────────────────────────────────┐
//	object ─┐        │ sync                                         │
//	event  ─┼─ inbox ┤  admit?  → set up (cgroup, volumes)          │
//	probe  ─┤        │          → sandbox → init → containers       ├─ status → API
//	timer  ─┘        │  end?    → kill → tear down → delete         │
//	                 └───────────────┬──────────────────────────────┘
//	                     operations ─┘  (at most one to set up or tear down, one per container
//	                                     to kill, and one to write the status)
//
// The worker itself never blocks. Everything that takes time is an operation in its own goroutine,
// which sends a message to the inbox when it ends. So the worker notices a crashed container while
// another one's image is pulled, and an idle pod needs no goroutine.
//
// The history of the containers is stored in the runtime: in labels, annotations, and the last dead
// container per name. So a restarted kubelet continues where the previous one stopped. Where the runtime
// has forgotten how a container ended, the pod's status counts.
package pod
