package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apiserver/pkg/apis/audit"

	"skiff/internal/files/dirwatch"
	"skiff/internal/metric"
)

// Config configures a Log. The fields correspond to upstream's --audit-* flags of the API server.
type Config struct {
	// PolicyFile is the path of a Policy (audit.k8s.io/v1); "" means the built-in policy.
	PolicyFile string
	// Path is the path of the log file, "-" for standard output, "" for none.
	Path string
	// Format is one of Formats.
	Format string
	// MaxSize is the size in megabytes at which the file is rotated, 0 for never. MaxBackups and
	// MaxAge are the number of rotated files to keep, and for how many days; 0 means no limit.
	MaxSize, MaxBackups, MaxAge int
	// Compress compresses rotated files.
	Compress bool
	Webhook  WebhookConfig
}

// Log is an audit log. A nil Log logs nothing.
type Log struct {
	config Config
	policy atomic.Pointer[policy]
	// file and overflow are nil without a path. queues has those of the file and the webhook.
	file, overflow *file
	queues         []*queue
	// shares and spilled, the queue of overflow, are nil if the files are not rotated.
	shares   *shares
	spilled  *queue
	failures *failureLimiter
	events   atomic.Uint64
}

// Validate sets defaults and returns all mistakes, prefixed with their flags.
func (c *Config) Validate() (errs []error) {
	atLeast := func(least, value int, flag string) {
		if value < least {
			errs = append(errs, fmt.Errorf("%s: %d is too small, use %d or more", flag, value, least))
		}
	}
	atLeast(0, c.MaxSize, "audit-log-maxsize")
	atLeast(0, c.MaxBackups, "audit-log-maxbackup")
	atLeast(0, c.MaxAge, "audit-log-maxage")
	c.Format = cmp.Or(c.Format, formatJSON)
	if !slices.Contains(Formats, c.Format) {
		errs = append(errs, fmt.Errorf("audit-log-format: unknown format %q, use %s", c.Format, strings.Join(Formats, " or ")))
	}
	if _, err := loadPolicy(c.PolicyFile); err != nil {
		errs = append(errs, err)
	}
	if c.Webhook.ConfigFile != "" {
		atLeast(1, c.Webhook.BufferSize, "audit-webhook-batch-buffer-size")
		atLeast(1, c.Webhook.MaxBatchSize, "audit-webhook-batch-max-size")
		if _, err := openWebhook(c.Webhook); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// Open returns a Log, nil if neither a file nor a webhook is configured.
func Open(c Config) (*Log, error) {
	if c.Path == "" && c.Webhook.ConfigFile == "" {
		return nil, nil
	}
	l := &Log{config: c}
	l.failures = newFailureLimiter(l.write)
	p, err := loadPolicy(c.PolicyFile)
	if err != nil {
		return nil, err
	}
	l.policy.Store(p)
	if c.Webhook.ConfigFile != "" {
		q, err := openWebhook(c.Webhook)
		if err != nil {
			return nil, err
		}
		l.queues = append(l.queues, q)
	}
	if c.Path != "" {
		if l.file, err = openFile(c); err != nil {
			return nil, err
		}
		l.queues = append(l.queues, l.file.queue("log", c.Format))
	}
	if l.shares = newShares(&c); l.shares != nil {
		c.Path = strings.TrimSuffix(c.Path, filepath.Ext(c.Path)) + "-overflow" + filepath.Ext(c.Path)
		l.overflow = &file{out: c.rotating()} // created with its first event
		l.spilled = l.overflow.queue("overflow", c.Format)
	}
	return l, nil
}

// take logs an event. The caller must not modify it afterwards.
func (l *Log) take(ev *audit.Event) {
	if isFailure(ev) {
		l.failures.take(ev)
		return
	}
	l.write(ev)
}

func (l *Log) write(ev *audit.Event) {
	l.events.Add(1)
	line, _ := encode(ev) // the queues report an error
	where := l.shares.place(ev, len(line))
	if where != inLog {
		l.spilled.add(ev, line)
	}
	for _, q := range l.queues {
		switch {
		case where == inLog, q.name == "webhook" && q.isHalfEmpty():
			q.add(ev, line)
		case where == inBoth:
			first := shorten(ev)
			first.Annotations[overflowAnnotation] = "further events of this kind are in the overflow file"
			q.add(first, nil)
		}
	}
}

// Run reloads the policy file when it changes, until ctx ends. An invalid policy is ignored.
func (l *Log) Run(ctx context.Context) error {
	if l == nil || l.config.PolicyFile == "" {
		return nil
	}
	// Watch the directory, because editors replace files, and a mounted ConfigMap replaces a
	// symlink next to them.
	watch, err := dirwatch.New(filepath.Dir(l.config.PolicyFile), dirwatch.Written|dirwatch.Created)
	if err != nil {
		slog.Warn("cannot watch the audit policy, changes apply after a restart", "err", err)
		return nil
	}
	defer context.AfterFunc(ctx, func() { _ = watch.Close() })()
	defer watch.Close()
	for before := l.policy.Load().text; ; {
		text, err := os.ReadFile(l.config.PolicyFile)
		if err == nil && string(text) != before {
			before = string(text)
			l.reload()
		}
		if _, err := watch.Next(); err != nil {
			if !errors.Is(err, os.ErrClosed) {
				slog.Warn("cannot watch the audit policy, changes apply after a restart", "err", err)
			}
			return nil
		}
	}
}

func (l *Log) reload() {
	p, err := loadPolicy(l.config.PolicyFile)
	if err != nil {
		slog.Error("the audit policy is invalid, keeping the previous one", "err", err)
		return
	}
	l.policy.Store(p)
	slog.Info("reloaded the audit policy", "file", l.config.PolicyFile)
}

// Close writes all waiting events unless ctx ends first. Later requests are not logged.
func (l *Log) Close(ctx context.Context) error {
	if l == nil {
		return nil
	}
	l.failures.close()
	for _, q := range l.queues {
		q.close(ctx)
	}
	if l.spilled != nil {
		l.spilled.close(ctx)
	}
	if l.file == nil || ctx.Err() != nil { // closing may hang if the disk does
		return nil
	}
	if err := errors.Join(l.file.close(), l.overflow.close()); err != nil {
		return fmt.Errorf("close the audit log: %w", err)
	}
	return nil
}

var (
	descEvents = prometheus.NewDesc("apiserver_audit_event_total", "Counter of audit events generated and sent to the audit backend.", nil, nil)
	descErrors = prometheus.NewDesc("apiserver_audit_error_total",
		"Counter of audit events that failed to be audited properly. Plugin identifies the plugin affected by the error.", []string{"plugin"}, nil)
)

// Describe implements prometheus.Collector.
func (l *Log) Describe(ch chan<- *prometheus.Desc) {
	ch <- descEvents
	ch <- descErrors
}

// Collect implements prometheus.Collector.
func (l *Log) Collect(ch chan<- prometheus.Metric) {
	ch <- metric.Counter(descEvents, l.events.Load())
	for _, q := range l.queues {
		q.mu.Lock()
		ch <- metric.Counter(descErrors, q.lost, q.name)
		q.mu.Unlock()
	}
}
