package config

import (
	"path/filepath"

	"skiff/server/auth/audit"
)

const (
	// DefaultAuditLog is the path of the audit log in the data directory.
	DefaultAuditLog = "audit/audit.log"
	// NoAuditLog is the path that disables the audit log.
	NoAuditLog = "none"
)

// AuditLog returns Audit with the path that package audit expects.
func (c *Config) AuditLog() audit.Config {
	conf := c.Audit
	switch conf.Path {
	case "":
		conf.Path = filepath.Join(c.DataDir, DefaultAuditLog)
	case NoAuditLog:
		conf.Path = ""
	}
	return conf
}
