package dns

import (
	"fmt"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/clusterinfo"
)

// watchConfig applies the settings in the ConfigMap whenever it changes.
func (s *Server) watchConfig() error {
	if s.cfg.ConfigMap == nil {
		return nil
	}
	_, err := s.cfg.ConfigMap.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { s.configure(o.(*corev1.ConfigMap)) },
		UpdateFunc: func(_, o any) { s.configure(o.(*corev1.ConfigMap)) },
		DeleteFunc: func(any) { s.configure(nil) },
	})
	if err != nil {
		return fmt.Errorf("watch the DNS configuration: %w", err)
	}
	return nil
}

// configure applies new settings. Invalid entries are logged and skipped.
func (s *Server) configure(cm *corev1.ConfigMap) {
	now, errs := parseSettings(cm, s.cfg.Listen)
	for _, err := range errs {
		slog.Warn("ignoring an invalid entry in the DNS configuration", "configmap", clusterinfo.Namespace+"/"+clusterinfo.DNSName, "err", err)
	}
	s.handler.settings.Store(&now)
	s.handler.cache.clear() // servers may have changed
}
