// Package version has the version of this build and the version of the Kubernetes API that it
// implements. Servers, nodes and the command line all report these.
package version

import (
	"runtime"
	"strings"
	"time"

	apimachineryversion "k8s.io/apimachinery/pkg/version"
)

// These variables are set by the linker (see the Makefile).
var (
	// Skiff is this release of Skiff, as `git describe --dirty` names it.
	Skiff = "v0.1.0-dev"
	// Commit is the git commit that was built, "" outside of a checkout.
	Commit = ""
	// Date is the time of that commit, RFC 3339; "" outside of a checkout.
	Date = ""
	// ReleaseKey is the public key, in minisign's format (RW...), that verifies the files of releases;
	// "" in executables that were not built for a release.
	ReleaseKey = ""
)

// Kubernetes is the API version that servers and nodes report. It is a semantic version, because
// clients and the conformance suite parse it. Its number is the version of the libraries in go.mod:
// k8s.io/api v0.X.Y is Kubernetes v1.X.Y.
const Kubernetes = "v1.37.4+skiff1"

// Major and Minor are the numbers of the Kubernetes version, as reported by /version.
const (
	Major = "1"
	Minor = "37"
)

// unknownDate is the date that upstream reports for a build without one.
const unknownDate = "1970-01-01T00:00:00Z"

// Info is the body of /version.
func Info() apimachineryversion.Info {
	info := apimachineryversion.Info{
		Major:        Major,
		Minor:        Minor,
		GitVersion:   Kubernetes,
		GitCommit:    Commit,
		GitTreeState: "clean",
		BuildDate:    Date,
		GoVersion:    runtime.Version(),
		Compiler:     runtime.Compiler,
		Platform:     runtime.GOOS + "/" + runtime.GOARCH,
	}
	if strings.HasSuffix(Skiff, "-dirty") {
		info.GitTreeState = "dirty"
	}
	if Date == "" {
		info.BuildDate = unknownDate
	}
	return info
}

// Built returns the earliest plausible current time: the time of the commit or, if that is
// unknown, of the project's start.
func Built() time.Time {
	if t, err := time.Parse(time.RFC3339, Date); err == nil {
		return t
	}
	return time.Date(2026, time.November, 1, 0, 0, 0, 0, time.UTC)
}
