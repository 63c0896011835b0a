// Package initsystem registers Skiff as a service of the init system that runs the box: systemd,
// OpenRC, procd or runit. Without any of these, the service is a process in the background.
//
//	system := initsystem.Detect()
//	service := initsystem.Service{Role: datadir.Server, Program: "/usr/local/bin/skiff", DataDir: dir}
//	for _, f := range system.Definition(service).Files { … } // write them
//	err := system.Reload(ctx, service)
//	err = system.SetEnabled(ctx, service, true)
//	err = system.Start(ctx, service)
//
// The caller writes and deletes the files, so that it can undo that. The package initsystemtest has
// the tests that every System passes, and a fake.
package initsystem
