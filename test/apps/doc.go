// Package apps runs applications that people use in homelabs and at the edge on skiff: the real
// programs, with the manifests that their public charts render. docs/guides/applications.md lists them.
//
//	make test-apps                     all of them
//	make test-apps APPS='redis nginx'  some of them
//
// Without SKIFF_APPS, which make sets, the tests run only two small ones. Each script in testdata
// installs one application, writes data through the application's own protocol, and checks that the
// data survives the pod, the server and a power failure, and that an upgrade and an uninstallation
// work. Those named compose-* run a Compose file from the manifests folder instead. Package images builds the images.
package apps
