package status

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strconv"
	"time"

	"skiff/internal/cli/check"
	"skiff/internal/files/safepath"
	"skiff/internal/protocol/health"
	"skiff/runtime/containerd/images"
)

// ConfigProblems returns the problem of a configuration file: why it was rejected at the start, or will be at the next one.
func ConfigProblems(rejected string, invalid error) []health.Problem {
	switch {
	case rejected != "":
		return []health.Problem{health.Warning.Problem("ConfigInvalid", "an earlier configuration is in use, because the changed one does not start", "correct the configuration, and restart skiff").Quoting(firstLine(rejected))}
	case invalid != nil:
		return []health.Problem{health.Warning.Problem("ConfigInvalid", "the next start will fail", "correct the configuration").Quoting(firstLine(invalid.Error()))}
	}
	return nil
}

// changing has the checks of `skiff check` whose result matters while a server or agent runs.
var changing = map[string]struct {
	problem string
	// period is how often the process repeats it, 0 if the cluster learns the same in another way.
	period      time.Duration
	withoutRoot bool
}{
	"cgroups":            {"CgroupsMissing", 24 * time.Hour, true},
	"clock":              {"ClockWrong", time.Second, true},
	"address":            {"AddressMissing", 25 * time.Second, true},
	"server":             {"ServerUnreachable", 0, true},
	"data directory":     {"DataDirUnusable", 0, false},
	"volume directories": {"VolumeDiskMissing", 0, false},
	"other clusters":     {"OtherClusterRunning", 10 * time.Minute, false},
	"migration":          {"MigrationUnfinished", time.Second, false},
	"registries":         {"RegistryConfigInvalid", time.Second, false},
}

func runCheck(ctx context.Context, c check.Check) []health.Problem {
	result, name := c.Look(ctx), changing[c.Name].problem
	switch {
	case result.Verdict == check.OK || result.Verdict == check.Warn && name == "":
		return nil
	case c.Name == "registries":
		return []health.Problem{health.Warning.Problem(name, "the configuration of registries is invalid", result.Do).Quoting(result.Found)}
	}
	return []health.Problem{health.Warning.Problem(cmp.Or(name, "BoxUnfit"), c.Name+": "+result.Found, result.Do)}
}

// WatchBox returns the function with which a server or agent checks its own box.
func WatchBox(box check.Box) func(context.Context) []health.Problem {
	checks := slices.DeleteFunc(check.All(box), func(c check.Check) bool { return changing[c.Name].period == 0 })
	passed := map[string]time.Time{}
	return func(ctx context.Context) (list []health.Problem) {
		for _, c := range checks {
			if time.Since(passed[c.Name]) < changing[c.Name].period {
				continue
			}
			found := runCheck(ctx, c)
			if list = append(list, found...); found == nil {
				passed[c.Name] = time.Now()
			}
		}
		if who := safepath.Stranger(box.DataDir); who != "" {
			list = append(list, health.Critical.Problem("DataDirExposed", who, "whoever can do that can become root, and the cluster's administrator: correct its owner and mode"))
		}
		return append(list, archives(box.DataDir)...)
	}
}

// archives reports the first files in the images directory that could not be imported.
func archives(dataDir string) (list []health.Problem) {
	failed := images.NewDirImporter(dataDir, nil, nil).Failed()
	for i, text := range failed[:min(len(failed), 3)] {
		list = append(list, health.Warning.Problem("ImageImportFailed", "an image archive was not imported", "copy it again, or remove it").Quoting(firstLine(text)).Of(strconv.Itoa(i)))
	}
	return list
}

// box checks the box when the cluster cannot tell. If the server or agent does not run, any check may say why.
func box(ctx context.Context, o *Options, r *Report) []health.Problem {
	list := archives(o.Instance.DataDir)
	for _, c := range o.Checks {
		kind, changes := changing[c.Name]
		asked := c.Name == "server" && o.Client != nil
		if (os.Geteuid() == 0 || kind.withoutRoot) && (!r.Running || changes && !asked) {
			list = append(list, runCheck(ctx, c)...)
		}
	}
	return list
}
