package aggregator

import (
	"context"
	"errors"
	"fmt"
	"net"

	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
)

// retries is the number of further attempts after a check has failed. They may reach other endpoints.
const retries = 4

// Check returns an error if no endpoint of the APIService's service answers a request for its
// discovery document. It uses new connections, because those in use say nothing about new ones.
func (a *Aggregator) Check(ctx context.Context, s *apiregistrationv1.APIService) error {
	certificate, err := a.cfg.Certificate()
	if err != nil {
		return err
	}
	c, err := newClient(a.cfg.Services, &s.Spec, certificate)
	if err != nil {
		return err
	}
	c.transport.DisableKeepAlives = true
	if err = c.probe(ctx); err == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, retries)
	for range retries {
		go func() { results <- c.probe(ctx) }()
	}
	for range retries {
		if <-results == nil {
			return nil
		}
	}
	// The text becomes part of the status, which should not be written again for each local port, and
	// parts of it come from the server.
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Source != nil {
		err = &net.OpError{Op: op.Op, Net: op.Net, Addr: op.Addr, Err: op.Err}
	}
	return fmt.Errorf("failing or missing response from https://%s%s: %.512s", c.host, c.discoveryPath(), err.Error())
}

func (c *client) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.get(ctx, c.discoveryPath(), "")
	if err == nil {
		_ = resp.Body.Close() // only the status matters
	}
	return err
}
