// Package files has no code. The packages below it handle files: atomic writes, paths that others control, walking and
// watching directories, and the data directory.
package files
