package containerd

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/containerd/v2/pkg/namespaces"
)

// imageEventsDelay is how long to wait for further events before WatchImages calls changed. One
// pull or import causes many events, and CRI updates its list of images shortly after them.
const imageEventsDelay = time.Second

// WatchImages calls changed after images were added or removed, until ctx is done.
func (d *Daemon) WatchImages(ctx context.Context, changed func()) error {
	events, errs := d.services.client.Subscribe(namespaces.WithNamespace(ctx, namespace), `topic~="^/images/"`)
	timer := time.NewTimer(imageEventsDelay)
	timer.Stop()
	defer timer.Stop()
	for {
		select {
		case <-events:
			timer.Reset(imageEventsDelay)
		case <-timer.C:
			changed()
			d.saveImageList(ctx)
		case err := <-errs:
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("watch the runtime's images: %w", err)
		case <-ctx.Done():
			return nil
		}
	}
}
