package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/files/atomicfile"
)

// logLink returns the path of the link to a container's log. Its name tells log collectors which
// container it is.
func (n *Node) logLink(pod *corev1.Pod, container, id string) string {
	return filepath.Join(n.LogLinkDir, fileName("", pod.Name, "_"+pod.Namespace+"_"+container+"-"+id+".log"))
}

// LinkLog creates the link to the log file of a new container. The link is relative, so that it also works where
// both directories are mounted at other paths.
func (n *Node) LinkLog(pod *corev1.Pod, container, id, path string) error {
	if n.LogLinkDir == "" {
		return nil
	}
	target, err := filepath.Rel(n.LogLinkDir, path)
	if err != nil {
		return fmt.Errorf("link log: %w", err)
	}
	link := n.logLink(pod, container, id)
	if err := atomicfile.Remove(link); err != nil {
		return fmt.Errorf("link log: %w", err)
	}
	return os.Symlink(target, link)
}

// UnlinkLog removes the link to a container's log file.
func (n *Node) UnlinkLog(pod *corev1.Pod, container, id string) error {
	if n.LogLinkDir == "" {
		return nil
	}
	if err := atomicfile.Remove(n.logLink(pod, container, id)); err != nil {
		return fmt.Errorf("remove link to log: %w", err)
	}
	return nil
}

// PruneLogLinks removes the links to log files that no longer exist, for example because skiff was
// killed between the removal of a log and that of its link.
func PruneLogLinks(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		link := filepath.Join(dir, e.Name())
		if _, err := os.Stat(link); errors.Is(err, fs.ErrNotExist) && filepath.Ext(link) == ".log" {
			errs = append(errs, os.Remove(link))
		}
	}
	return errors.Join(errs...)
}
