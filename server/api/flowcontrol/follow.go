package flowcontrol

import (
	"sync"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

// Follow configures the controller from the cluster's flow schemas and priority levels whenever
// they change after synced is closed. The caller must call begin once synced is closed. Until then
// the defaults of a new cluster apply.
func (c *Controller) Follow(factory informers.Factory, synced <-chan struct{}) (begin func(), err error) {
	schemas, levels := factory.FlowSchemas(), factory.PriorityLevelConfigurations()
	var one sync.Mutex
	configure := func() {
		one.Lock()
		defer one.Unlock()
		s, _ := schemas.Lister().List(labels.Everything()) // from memory, cannot fail
		l, _ := levels.Lister().List(labels.Everything())
		c.Configure(s, l)
	}
	changed := func() {
		select {
		case <-synced:
			configure()
		default:
		}
	}
	handler := cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { changed() }, UpdateFunc: func(any, any) { changed() }, DeleteFunc: func(any) { changed() },
	}
	for _, i := range []cache.SharedIndexInformer{schemas.Informer(), levels.Informer()} {
		if _, err := i.AddEventHandler(handler); err != nil {
			return nil, err
		}
	}
	return configure, nil
}
