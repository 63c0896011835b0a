package informers

import "k8s.io/client-go/tools/cache"

// OnKey returns an event handler that calls changed with the key of each added, updated or deleted object.
func OnKey(changed func(key string)) cache.ResourceEventHandler {
	handle := func(obj any) {
		if key, err := cache.DeletionHandlingMetaNamespaceKeyFunc(obj); err == nil { // fails only without metadata
			changed(key)
		}
	}
	return cache.ResourceEventHandlerFuncs{AddFunc: handle, UpdateFunc: func(_, obj any) { handle(obj) }, DeleteFunc: handle}
}
