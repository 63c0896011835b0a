// Package licenses has the licenses and notices of everything that skiff and its embedded programs contain,
// for `skiff version --licenses`. `make licenses` generates them with scripts/tools/licenses.
package licenses

import _ "embed" // for Text

// Text ends with the heading for the versions of the C libraries, which depend on the build. It takes no
// memory until it is read.
//
//go:embed licenses.txt
var Text string
