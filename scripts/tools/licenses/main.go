// Command licenses writes internal/licenses/licenses.txt: everything of others that is linked or embedded
// into skiff, with its licenses and notices. It fails if a license is unknown or not on the allow list.
//
// `make licenses` runs it in the root of the repository. The result is under version control, so that a
// review sees it change, and so that a build needs neither this program nor a network.
package main

import (
	"errors"
	"fmt"
	"os"
)

const output = "internal/licenses/licenses.txt"

// component is a library, or data of another project.
type component struct {
	name, version string
	// programs are the parts of a release that contain it.
	programs []string
	// root has its files, and dirs are the directories in root, or root itself, that are used.
	root string
	dirs []string

	// licenses are SPDX identifiers, all of which apply. texts are licenses and notices.
	licenses []string
	texts    []text
}

// text is a file with a license or a notice.
type text struct{ name, content string }

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "licenses:", err)
		os.Exit(1)
	}
}

func run() error {
	all, err := components()
	if err != nil {
		return err
	}
	for _, c := range all {
		err = errors.Join(err, c.classify())
	}
	if err != nil {
		return err
	}
	return os.WriteFile(output, render(all), 0o644)
}
