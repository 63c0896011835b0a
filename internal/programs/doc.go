// Package programs embeds the executables that skiff needs, compressed, and extracts them to disk:
//
//	runc, container-monitor         run containers
//	containerd-shim-runc-v2         runs those of other runtimes, and of the clients of containerd's socket
//	skiff-cni                       the built-in CNI plugin
//	kubectl                         runs as `skiff kubectl`, and as Helm
//	skiff-backup                    backs up, restores and copies volumes
//	volume-fence                    stops the pods of a volume that another node may take over
//	skiff-compose                   converts Compose files
//	pause                           the program in the pause image
//
// scripts/payload builds them from the versions in go.mod, runc with the patches in runtime/runc, and writes them to
// files/<GOARCH>/, which is not under version control. Without these files the package still compiles, but Available and
// Stage return ErrMissing. A packager can leave runc out; Stage then makes a link to the system's.
//
//	dir, err := programs.Stage(filepath.Join(dataDir, "bin"), programs.Runc, programs.Monitor, programs.CNI)
//	runc := filepath.Join(dir, programs.Runc)
package programs
