package ecosystem

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
)

// program is a line of programs.txt.
type program struct {
	conda []string // the arguments of scripts/conda; the other fields are for a program in Go

	dir, pkg, module string
	symbols          []string
}

func find(name string) (program, error) {
	programs, err := os.ReadFile("programs.txt")
	if err != nil {
		return program{}, err
	}
	for line := range strings.Lines(string(programs)) {
		switch f := strings.Fields(line); {
		case len(f) < 4 || f[0] != name:
		case f[1] == "conda":
			return program{conda: f[2:]}, nil
		case len(f) == 4:
			return program{dir: f[2], pkg: f[3]}, nil
		default:
			return program{dir: f[2], pkg: f[3], module: f[4], symbols: f[5:]}, nil
		}
	}
	return program{}, fmt.Errorf("there is no program %q in programs.txt", name)
}

// building lets one program be built at a time, so that the next one finds their common packages in
// the cache.
var building sync.Mutex

// build returns the path of a program's executable.
func build(name string) (string, error) {
	building.Lock()
	defer building.Unlock()
	p, err := find(name)
	if err != nil {
		return "", err
	}
	if p.conda != nil {
		return output("../../scripts/conda", p.conda...)
	}
	ldflags := strings.Join(append([]string{"-s -w"}, p.symbols...), " -X ")
	return output("../../scripts/cached-binary", p.dir, p.pkg, name, ldflags)
}

// sources returns the directory of a program's module.
func sources(name string) (string, error) {
	p, err := find(name)
	if err != nil {
		return "", err
	}
	if _, err := output("go", "mod", "download", "-C", p.dir, p.module); err != nil {
		return "", err
	}
	return output("go", "list", "-C", p.dir, "-m", "-f", "{{.Dir}}", p.module)
}

func output(name string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "CGO_ENABLED=0"), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
