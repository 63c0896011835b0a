// Package migrate tests `skiff migrate` with the real executable, on whole boxes with the stand-in for
// k3s of package standin. `make test-migrate` runs the tests.
package migrate
