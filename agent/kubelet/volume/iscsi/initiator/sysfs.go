package initiator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"skiff/internal/chans"
)

const (
	sessionsDir    = "/sys/class/iscsi_session"
	connectionsDir = "/sys/class/iscsi_connection"
	// diskTimeout limits how long the kernel may take to read a new disk's size.
	diskTimeout = 30 * time.Second
)

// found is a session that exists in the kernel.
type found struct {
	id     uint32
	target Target
}

// findSessions returns the sessions whose Target.ID begins with prefix.
func findSessions(prefix string) ([]found, error) {
	entries, err := os.ReadDir(sessionsDir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var sessions []found
	for _, e := range entries {
		id, err := strconv.ParseUint(strings.TrimPrefix(e.Name(), "session"), 10, 32)
		if err != nil {
			continue
		}
		get := func(name string) string { return attribute(filepath.Join(sessionsDir, e.Name(), name)) }
		name, portals, _ := strings.Cut(get("ifacename"), " ")
		if !strings.HasPrefix(name, prefix) {
			continue
		}
		sessions = append(sessions, found{
			id: uint32(id),
			target: Target{ID: name, Name: get("targetname"), Initiator: get("initiatorname"), Portals: strings.Split(portals, ","), Credentials: Credentials{
				User: get("username"), Password: get("password"), TargetUser: get("username_in"), TargetPassword: get("password_in"),
			}},
		})
	}
	return sessions, nil
}

// isConnected reports whether the kernel has a connection for the session.
func isConnected(id uint32) bool {
	return attribute(filepath.Join(connectionsDir, fmt.Sprintf("connection%d:0", id), "state")) == "up"
}

// attribute reads a file of sysfs. It returns "" if there is no value.
func attribute(path string) string {
	b, err := os.ReadFile(path)
	value := strings.TrimSuffix(string(b), "\n")
	if err != nil || value == "(null)" || value == "<NULL>" {
		return ""
	}
	return value
}

// disk returns the path of a disk's device, "" if the kernel does not know it. known is true if the kernel
// knows the number, but not yet as a disk.
func disk(session uint32, lun int) (path string, known bool) {
	units, _ := filepath.Glob(filepath.Join(sessionsDir, fmt.Sprintf("session%d", session), "device/target*", "*:*:*:"+strconv.Itoa(lun)))
	for _, unit := range units {
		names, _ := filepath.Glob(filepath.Join(unit, "block/*"))
		for _, name := range names {
			return filepath.Join("/dev", filepath.Base(name)), true
		}
	}
	return "", len(units) > 0
}

// addDisk makes the kernel look for a disk, and returns its device.
func addDisk(ctx context.Context, session uint32, lun int) (string, error) {
	if path, _ := disk(session, lun); path != "" {
		return path, nil
	}
	// The session's directory is in that of its SCSI host.
	device, err := filepath.EvalSymlinks(filepath.Join(sessionsDir, fmt.Sprintf("session%d", session), "device"))
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join("/sys/class/scsi_host", filepath.Base(filepath.Dir(device)), "scan"), []byte("0 0 "+strconv.Itoa(lun)), 0); err != nil {
		return "", fmt.Errorf("search for the disk: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	for delay := 5 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		path, known := disk(session, lun)
		if path != "" && canOpen(path) {
			return path, nil
		}
		if !known {
			return "", fmt.Errorf("the target has no disk with LUN %d, or does not allow this initiator to use it", lun)
		}
		if !chans.Sleep(ctx, delay) {
			return "", fmt.Errorf("LUN %d of the target is not a disk, or is not responding", lun)
		}
	}
}

// canOpen reports whether a disk is usable. The kernel creates its device some time before that.
func canOpen(device string) bool {
	f, err := os.Open(device)
	if err == nil {
		f.Close()
	}
	return err == nil
}

// removeDisk removes a disk from the kernel, after the target has saved its cache. If force is true, all commands for
// the disk fail from now on.
func removeDisk(session uint32, lun int, force bool) error {
	units, _ := filepath.Glob(filepath.Join(sessionsDir, fmt.Sprintf("session%d", session), "device/target*", "*:*:*:"+strconv.Itoa(lun), "delete"))
	for _, path := range units {
		if force {
			if err := os.WriteFile(filepath.Join(filepath.Dir(path), "state"), []byte("offline"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("stop the disk: %w", err)
			}
		}
		if err := os.WriteFile(path, []byte("1"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove the disk: %w", err)
		}
	}
	return nil
}
