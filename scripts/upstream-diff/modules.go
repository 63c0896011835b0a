package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// oracleModule is upstream's main module. Only it has the gates, the resources and the roles.
const oracleModule = "k8s.io/kubernetes"

// modules returns the files of a module of one release.
type modules func(path string) (fs.FS, error)

// published returns the libraries of a version of Kubernetes, and the oracle's module in a version of its own.
func published(version, oracle string) modules {
	return func(path string) (fs.FS, error) {
		if path == oracleModule {
			return download(path + "@" + oracle)
		}
		return download(path + "@v0." + strings.TrimPrefix(version, "v1."))
	}
}

// download returns the files of PATH@VERSION in the module cache.
func download(module string) (fs.FS, error) {
	cmd := exec.Command("go", "mod", "download", "-json", module)
	// Outside of the project, so that its go.sum stays as it is.
	cmd.Dir, cmd.Env = os.TempDir(), append(os.Environ(), "GOTOOLCHAIN=local")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	var result struct{ Dir, Error string }
	switch {
	case json.Unmarshal(out, &result) != nil:
		return nil, fmt.Errorf("download %s: %w: %s", module, err, bytes.TrimSpace(stderr.Bytes()))
	case result.Dir != "":
		return os.DirFS(result.Dir), nil
	case !strings.Contains(result.Error, " requires go >= "):
		return nil, fmt.Errorf("download %s", result.Error)
	}
	// The go command has verified and unpacked a module that it cannot compile, but does not say where.
	cache, err := exec.Command("go", "env", "GOMODCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("find the module cache: %w", err)
	}
	return os.DirFS(filepath.Join(strings.TrimSpace(string(cache)), module)), nil
}
