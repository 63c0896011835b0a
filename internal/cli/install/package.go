package install

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Skiff's packages have the program and the services' files. PackageFile has the command that removes
// the package.
const (
	PackageFile     = "/usr/share/skiff/package"
	packagedProgram = "/usr/bin/skiff"
)

// packageRemoval returns the command that removes Skiff's package, "" if there is none.
func packageRemoval(root string) string {
	b, err := os.ReadFile(filepath.Join(root, PackageFile))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// PackageNote tells the user how to remove Skiff's package, which `skiff uninstall` leaves to the package
// manager; "" if there is none.
func PackageNote(root string) string {
	if command := packageRemoval(root); command != "" {
		return fmt.Sprintf("%s belongs to a package; to remove it: %s", packagedProgram, command)
	}
	return ""
}

// usePackage makes the service run the package's program. It returns an error if another program is to
// be installed.
func (i *installation) usePackage(removal string) error {
	i.packaged, i.program.path, i.program.unchanged = true, packagedProgram, true
	if same, err := sameFile(i.Executable, i.path(packagedProgram)); err != nil || same {
		return err
	}
	return fmt.Errorf("skiff is installed as a package: upgrade it with the package manager, or remove it first: %s", removal)
}

func sameFile(a, b string) (bool, error) {
	x, err := os.Stat(a)
	if err != nil {
		return false, err
	}
	y, err := os.Stat(b)
	return err == nil && os.SameFile(x, y), err
}

// IsPackaged reports whether the executable at a path belongs to Skiff's package.
func IsPackaged(path string) bool { return path == packagedProgram && packageRemoval("/") != "" }
