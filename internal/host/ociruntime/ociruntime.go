// Package ociruntime lists the container runtimes that users install on their boxes next to the built-in runc.
// Nodes look for their programs when they start, and the cluster has a RuntimeClass for each that it finds.
package ociruntime

// Runtime is a container runtime other than runc.
type Runtime struct {
	// Handler is its name in the Container Runtime Interface, and Class the name of its RuntimeClass. Both are
	// those of the runtime's documentation and of k3s.
	Handler, Class string
	// Program is the executable that shows that the runtime is installed.
	Program string
	// Type is the type of containerd's shim if Program is one. Other programs have the command line of runc.
	Type string
	// VM is true if each pod is a virtual machine.
	VM bool
}

// All are the known runtimes.
var All = []Runtime{
	{Handler: "crun", Class: "crun", Program: "crun"},
	{Handler: "runsc", Class: "gvisor", Program: "containerd-shim-runsc-v1", Type: "io.containerd.runsc.v1"},
	{Handler: "kata", Class: "kata", Program: "containerd-shim-kata-v2", Type: "io.containerd.kata.v2", VM: true},
	{Handler: "nvidia", Class: "nvidia", Program: "nvidia-container-runtime"},
	{Handler: "nvidia-cdi", Class: "nvidia-cdi", Program: "nvidia-container-runtime.cdi"},
	{Handler: "nvidia-experimental", Class: "nvidia-experimental", Program: "nvidia-container-runtime-experimental"},
	{Handler: "lunatic", Class: "lunatic", Program: "containerd-shim-lunatic-v1", Type: "io.containerd.lunatic.v1"},
	{Handler: "slight", Class: "slight", Program: "containerd-shim-slight-v1", Type: "io.containerd.slight.v1"},
	{Handler: "spin", Class: "spin", Program: "containerd-shim-spin-v2", Type: "io.containerd.spin.v2"},
	{Handler: "wasmedge", Class: "wasmedge", Program: "containerd-shim-wasmedge-v1", Type: "io.containerd.wasmedge.v1"},
	{Handler: "wasmer", Class: "wasmer", Program: "containerd-shim-wasmer-v1", Type: "io.containerd.wasmer.v1"},
	{Handler: "wasmtime", Class: "wasmtime", Program: "containerd-shim-wasmtime-v1", Type: "io.containerd.wasmtime.v1"},
	{Handler: "wws", Class: "wws", Program: "containerd-shim-wws-v1", Type: "io.containerd.wws.v1"},
}
