//go:build !amd64 && !arm64 && !arm && !riscv64

package confine

var architecture calls
