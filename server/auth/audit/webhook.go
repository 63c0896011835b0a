package audit

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/internal/kube/configfile"
)

// WebhookConfig configures a webhook that receives events. The fields correspond to upstream's
// --audit-webhook-* flags.
type WebhookConfig struct {
	// ConfigFile is a kubeconfig with the webhook's server and credentials.
	ConfigFile string
	// BufferSize is the maximum number of waiting events, and MaxBatchSize that of events in one
	// request.
	BufferSize, MaxBatchSize int
	// MaxBatchWait is the maximum delay of an event.
	MaxBatchWait time.Duration
	// InitialBackoff is the delay after the first failure.
	InitialBackoff time.Duration
}

// webhookBytes limits the size of the events that wait for the webhook.
const webhookBytes = 16 << 20

// openWebhook returns a queue that posts event lists, like upstream's webhook backend. That is not
// used because it depends on all of upstream's egress code.
func openWebhook(c WebhookConfig) (*queue, error) {
	fail := func(err error) (*queue, error) { return nil, fmt.Errorf("audit-webhook-config-file: %w", err) }
	if err := configfile.CheckKubeconfig(c.ConfigFile); err != nil {
		return fail(err)
	}
	rules := &clientcmd.ClientConfigLoadingRules{ExplicitPath: c.ConfigFile}
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return fail(err)
	}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return fail(err)
	}
	return (&queue{
		name: "webhook", wait: c.MaxBatchWait, batch: c.MaxBatchSize, retry: c.InitialBackoff, maxEvents: c.BufferSize, maxBytes: webhookBytes,
		send: func(ctx context.Context, batch [][]byte) (int, error) {
			if err := post(ctx, client, config.Host, eventList(batch)); err != nil {
				return 0, fmt.Errorf("call the audit webhook: %w", err)
			}
			return len(batch), nil
		},
	}).start(), nil
}

// post sends a list of events. Only the status code of the response matters.
func post(ctx context.Context, client *http.Client, url string, list []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(list))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // allows reusing the connection
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s returned %s", url, resp.Status)
	}
	return nil
}

// eventList returns an EventList in JSON.
func eventList(batch [][]byte) []byte {
	var buf bytes.Buffer
	buf.WriteString(`{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":[`)
	buf.Write(bytes.Join(batch, []byte{','}))
	buf.WriteString("]}\n")
	return buf.Bytes()
}
