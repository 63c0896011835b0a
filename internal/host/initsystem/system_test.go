package initsystem_test

import (
	"context"
	"os"
	"testing"

	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
	"skiff/internal/host/initsystem/initsystemtest"
	"skiff/test/container"
)

func TestMain(m *testing.M) {
	initsystemtest.Main()
	os.Exit(m.Run())
}

func TestFake(t *testing.T) {
	root := t.TempDir()
	initsystemtest.Test(t, &initsystemtest.Fake{Root: root, Run: func(ctx context.Context, s initsystem.Service) error {
		d, err := datadir.Open(s.DataDir, s.Role)
		if err != nil {
			return err
		}
		<-ctx.Done()
		return d.Close()
	}}, root)
}

// envInside is set to the name of the init system in a container.
const envInside = "INIT_SYSTEM"

// TestReal runs the tests under the real init systems, in containers.
func TestReal(t *testing.T) {
	if os.Getenv(envInside) != "" {
		t.Skip("this is the container")
	}
	for _, init := range container.Inits {
		t.Run(init.Name, func(t *testing.T) {
			t.Parallel()
			c := container.Boot(t, container.Config{Init: init})
			c.Install("/proc/self/exe", "/opt/test")
			before := c.Files()
			cmd := c.Command(t.Context(), "/opt/test", "-test.run", "TestInside", "-test.v")
			cmd.Env = append(cmd.Env, envInside+"="+init.Name)
			if r := c.Finish(cmd); r.Code != 0 {
				t.Errorf("in the container: exit code %d\n%s%s", r.Code, r.Stdout, r.Stderr)
			}
			if left := c.Files().Minus(before); len(left) > 0 {
				t.Errorf("left: %q", left)
			}
		})
	}
}

// TestInside is the part of TestReal that runs in the container.
func TestInside(t *testing.T) {
	name := os.Getenv(envInside)
	if name == "" {
		t.Skip("TestReal runs this in a container")
	}
	system := initsystem.Detect()
	if system.Name() != name {
		t.Fatalf("detected %s, want %s", system.Name(), name)
	}
	initsystemtest.Test(t, system, "/")
}
