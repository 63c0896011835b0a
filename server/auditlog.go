package server

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"skiff/server/auth/audit"
)

const (
	// DefaultAuditLog is the path of the audit log in the data directory.
	DefaultAuditLog = "audit/audit.log"
	// NoAuditLog is the path that disables the audit log.
	NoAuditLog = "none"

	// auditCloseTime is how long shutdown waits until the audit log is written.
	auditCloseTime = 2 * time.Second
)

func (c *Config) openAuditLog() (*audit.Log, error) {
	conf := c.Audit
	switch conf.Path {
	case "":
		conf.Path = filepath.Join(c.DataDir, DefaultAuditLog)
	case NoAuditLog:
		conf.Path = ""
	}
	return audit.Open(conf)
}

// closeAuditLog flushes and closes the audit log.
func closeAuditLog(log *audit.Log) {
	ctx, cancel := context.WithTimeout(context.Background(), auditCloseTime)
	defer cancel()
	if err := log.Close(ctx); err != nil {
		slog.Error("shutdown failed", "err", err)
	}
}
