package authz

import (
	"fmt"
	"log/slog"

	"skiff/internal/kube/configfile"
	"skiff/server/auth/authz/webhook"
)

// Options configure the authorizers in addition to Node and RBAC.
type Options struct {
	// File is the path of an AuthorizationConfiguration; "" means none.
	File string

	// Text is the content of File, read by Validate.
	Text string
}

// Validate reads the file and returns all mistakes.
func (o *Options) Validate() []error {
	if o.File == "" {
		return nil
	}
	text, err := configfile.Read(o.File)
	if err != nil {
		return []error{fmt.Errorf("authorization-config: %w", err)}
	}
	o.Text = string(text)
	if _, err := o.Webhooks(); err != nil {
		return []error{err}
	}
	return nil
}

// Webhooks returns the authorizers in the file, nil if there is no file.
func (o *Options) Webhooks() (*webhook.Chain, error) {
	if o.Text == "" {
		return nil, nil
	}
	chain, err := webhook.New([]byte(o.Text), slog.Default())
	if err != nil {
		return nil, fmt.Errorf("authorization-config: %w", err)
	}
	return chain, nil
}
