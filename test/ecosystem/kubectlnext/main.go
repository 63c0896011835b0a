// Command kubectl is the kubectl of the minor version after Skiff's. Upstream's main package is in
// k8s.io/kubernetes, and does little more than this.
package main

import (
	"k8s.io/kubectl/pkg/cmd"
	"k8s.io/kubectl/pkg/cmd/util"
)

func main() {
	command := cmd.NewDefaultKubectlCommand()
	command.SilenceErrors, command.SilenceUsage = true, true
	util.CheckErr(command.Execute())
}
