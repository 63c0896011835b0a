// Package ecosystem runs operators and tools that extend the Kubernetes API on skiff: the real
// programs, built from their Go modules, with the manifests and charts in these modules.
// docs/reference/compatibility.md lists them.
//
//	make test-ecosystem                           all of them
//	make test-ecosystem SOFTWARE='helm operator'  some of them
//
// Without SKIFF_ECOSYSTEM, which make sets, the tests are skipped, because the programs take long to
// compile. Each script in testdata installs some software and uses it. The directories beside it are
// modules that pin the versions.
package ecosystem
