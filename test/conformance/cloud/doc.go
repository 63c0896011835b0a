// Package cloud tests Skiff with the controllers that all cloud controller managers share, and a
// small provider. It is in this module because the module already has upstream's code.
package cloud
