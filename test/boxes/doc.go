// Package boxes tests the executables of make dist on whole machines that qemu emulates, for what needs a kernel of its own:
// other architectures, little memory, a slow disk, reboots and power cuts. scripts/box builds what they boot from.
//
//	make test-boxes TEST=TestLife/arm64
package boxes
