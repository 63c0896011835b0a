// Command kubectl is upstream's kubectl, built from the version in go.mod, for embedding into
// skiff. scripts/payload sets its version. Its only addition is in describe.go. Under another name, it
// runs Helm, which needs most of the same libraries.
package main

import (
	"os"

	_ "k8s.io/client-go/plugin/pkg/client/auth"
	"k8s.io/component-base/cli"
	"k8s.io/component-base/logs"
	"k8s.io/kubectl/pkg/cmd"
	"k8s.io/kubectl/pkg/cmd/util"
	"k8s.io/kubectl/pkg/describe"

	"skiff/internal/programs/helm"
	"skiff/internal/protocol/helmchart"
)

func main() {
	if os.Args[0] == helmchart.Program {
		helm.Main()
		return
	}
	describe.DescriberFn = describer
	// Set the log level before creating the command tree, which may already log.
	if _, err := logs.GlogSetter(cmd.GetLogVerbosity(os.Args)); err != nil {
		util.CheckErr(err)
	}
	if err := cli.RunNoErrOutput(cmd.NewDefaultKubectlCommand()); err != nil {
		util.CheckErr(err)
	}
}
