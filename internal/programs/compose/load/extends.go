package load

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"
)

// extended is the library's loader for the files that extends names. dir is the directory of their project.
type extended struct {
	*Files
	dir string
}

// Accept implements loader.ResourceLoader. Nothing is left to the loader for local files.
func (extended) Accept(string) bool { return true }

// Dir implements loader.ResourceLoader.
func (e extended) Dir(name string) string { return filepath.Dir(abs(e.dir, name)) }

// Load implements loader.ResourceLoader. It has to return a path, which is that of a copy in memory.
func (e extended) Load(_ context.Context, name string) (string, error) {
	path := abs(e.dir, name)
	if found, ok := e.copies[path]; ok {
		return found, nil
	}
	content, err := e.Read(path)
	if err != nil {
		return "", err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(content, &document); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	anchorExtends(&document, filepath.Dir(path))
	if content, err = yaml.Marshal(&document); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	fd, err := unix.MemfdCreate("extends", unix.MFD_CLOEXEC)
	if err != nil {
		return "", os.NewSyscallError("memfd_create", err)
	}
	e.copies[path] = fmt.Sprint("/proc/self/fd/", fd)
	_, err = unix.Write(fd, content)
	return e.copies[path], err
}

// anchorExtends makes the files of further extends absolute, because Load is not told which file names them.
func anchorExtends(n *yaml.Node, dir string) {
	if file := valueOf(valueOf(n, "extends"), "file"); file != nil && file.Kind == yaml.ScalarNode {
		file.Value = abs(dir, file.Value)
	}
	for _, child := range n.Content {
		anchorExtends(child, dir)
	}
}

func valueOf(n *yaml.Node, key string) *yaml.Node {
	for i := 0; n != nil && n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}
