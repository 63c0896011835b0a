package initsystemtest

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"skiff/internal/host/initsystem"
)

// Fake is an init system that runs services as functions of the test.
type Fake struct {
	// Root is the directory in which the files of services are.
	Root string
	// Run is a service. It has to return when its context ends.
	Run func(context.Context, initsystem.Service) error
	// Fail makes the method with this name fail.
	Fail string

	enabled map[string]bool
	running map[string]func() // stops the service
}

// Name implements initsystem.System.
func (*Fake) Name() string { return "a fake" }

// Definition implements initsystem.System.
func (*Fake) Definition(s initsystem.Service) initsystem.Definition {
	return initsystem.Definition{
		Files:        []initsystem.File{{Path: "/etc/fake/" + s.Name(), Mode: 0o644, Content: []byte(s.Program + " " + string(s.Role) + "\n")}},
		StartCommand: "fake start " + s.Name(), StopCommand: "fake stop " + s.Name(), ShowLog: "fake log " + s.Name(),
	}
}

func (f *Fake) defined(s initsystem.Service) bool {
	_, err := os.Stat(filepath.Join(f.Root, f.Definition(s).Files[0].Path))
	return err == nil
}

func (f *Fake) failure(method string) error {
	if f.Fail == method {
		return errors.New("the fake fails to " + method)
	}
	return nil
}

// Reload implements initsystem.System.
func (f *Fake) Reload(context.Context, initsystem.Service) error { return f.failure("Reload") }

// SetEnabled implements initsystem.System.
func (f *Fake) SetEnabled(_ context.Context, s initsystem.Service, enabled bool) error {
	if enabled && !f.defined(s) {
		return errors.New("enabled without files")
	}
	if f.enabled == nil {
		f.enabled = map[string]bool{}
	}
	f.enabled[s.Name()] = enabled
	return f.failure("SetEnabled")
}

// Start implements initsystem.System.
func (f *Fake) Start(_ context.Context, s initsystem.Service) error {
	if err := f.failure("Start"); err != nil || f.running[s.Name()] != nil {
		return err
	}
	if !f.defined(s) {
		return errors.New("started without files")
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = f.Run(ctx, s) // the service publishes its state
	}()
	if f.running == nil {
		f.running = map[string]func(){}
	}
	f.running[s.Name()] = func() { cancel(); <-ended }
	return nil
}

// Stop implements initsystem.System.
func (f *Fake) Stop(_ context.Context, s initsystem.Service) error {
	if stop := f.running[s.Name()]; stop != nil {
		stop()
		delete(f.running, s.Name())
	}
	return f.failure("Stop")
}

// Status implements initsystem.System.
func (f *Fake) Status(_ context.Context, s initsystem.Service) (initsystem.Status, error) {
	return initsystem.Status{Enabled: f.enabled[s.Name()], Running: f.running[s.Name()] != nil}, nil
}
