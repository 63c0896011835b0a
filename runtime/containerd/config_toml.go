package containerd

import (
	"runtime"
	"time"

	"github.com/containerd/containerd/v2/cmd/containerd/server/config"
	"github.com/containerd/containerd/v2/version"
	"github.com/containerd/platforms"

	"skiff/runtime/containerd/tasks"
)

const (
	// statsPeriod is how often CPU usage is sampled for the rates that CRI reports.
	statsPeriod = time.Minute
	// maxConcurrentDownloads limits the layers of an image that are downloaded in parallel.
	maxConcurrentDownloads = 3
	// runcType is the type of the shim for runtimes with the command line of runc.
	runcType = "io.containerd.runc.v2"
)

// table is a TOML table.
type table = map[string]any

// daemonConfig returns the equivalent of containerd's config.toml. The names of the plugin tables
// are those of configuration version 3.
func daemonConfig(c *Config, snapshotter string, restrictOOM bool) *config.Config {
	return &config.Config{
		Version: version.ConfigVersion,
		Root:    c.Root,
		State:   c.State,
		RequiredPlugins: []string{
			"io.containerd.grpc.v1.cri",
			"io.containerd.cri.v1.images",
			"io.containerd.cri.v1.runtime",
			"io.containerd.server.v1.ttrpc",
			servicesPluginURI,
		},
		DisabledPlugins: []string{transferURI(transferContainerd)},
		Plugins: map[string]any{
			"io.containerd.server.v1.grpc":           table{"address": c.grpcAddress()},
			"io.containerd.server.v1.ttrpc":          table{"address": c.ttrpcAddress()},
			"io.containerd.shim.v1.manager":          table{"socket_dir": c.SocketDir},
			"io.containerd.grpc.v1.cri":              criServer(),
			"io.containerd.cri.v1.images":            criImages(c, snapshotter),
			"io.containerd.cri.v1.runtime":           criRuntime(c, restrictOOM),
			transferURI(transferSkiff):               transferService(snapshotter),
			"io.containerd.service.v1.tasks-service": table{},
		},
	}
}

func criServer() table {
	return table{
		"disable_tcp_service":   true,
		"stream_server_address": "127.0.0.1",
		"stream_server_port":    "0",
		"stream_idle_timeout":   "4h",
	}
}

func criImages(c *Config, snapshotter string) table {
	return table{
		"snapshotter":                  snapshotter,
		"disable_snapshot_annotations": true,
		"pinned_images":                table{"sandbox": c.Pause.Name},
		"max_concurrent_downloads":     maxConcurrentDownloads,
		"stats_collect_period":         int(statsPeriod.Seconds()),
	}
}

func criRuntime(c *Config, restrictOOM bool) table {
	runtimes := table{"runc": runcRuntime(c)}
	for _, r := range c.Runtimes {
		runtimes[r.Handler] = installedRuntime(c, r)
	}
	return table{
		"containerd": table{"default_runtime_name": "runc", "runtimes": runtimes},
		"cni": table{
			"bin_dirs":     c.CNIBinDirs,
			"conf_dir":     c.activeCNIDir(),
			"max_conf_num": 1,
			// The loopback plugin would start another process per pod.
			"use_internal_loopback": true,
		},
		"restrict_oom_score_adj":                 restrictOOM,
		"device_ownership_from_security_context": true,
		"netns_mounts_under_state_dir":           !canShareNetNS(),
		"stats_collect_period":                   statsPeriod.String(),
		"stats_retention_period":                 (4 * statsPeriod).String(),
		// Output that a slow client has not read yet is kept for this long. The timeout also ends
		// output that a background process keeps open after the command has exited.
		"drain_exec_sync_io_timeout": "10m",
		"enable_criu":                false,
	}
}

func runcRuntime(c *Config) table {
	return table{
		"runtime_type": runcType,
		"runtime_path": c.Shim,
		"sandboxer":    "podsandbox",
		// See sanitizeSandbox.
		"pod_annotations": []string{tasks.NoProcessAnnotation},
		"options": table{
			"BinaryName":    c.Runc,
			"Root":          c.runcRoot(),
			"SystemdCgroup": false,
		},
	}
}

func transferService(snapshotter string) table {
	return table{
		"max_concurrent_downloads": maxConcurrentDownloads,
		"max_concurrent_unpacks":   min(2, runtime.NumCPU()),
		"unpack_config": []table{{
			"platform":    platforms.Format(platforms.DefaultSpec()),
			"snapshotter": snapshotter,
			"differ":      differPull,
		}},
	}
}
