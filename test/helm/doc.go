// Package helm tests the Helm in the embedded kubectl without a cluster. It needs the result of `make build`.
package helm
