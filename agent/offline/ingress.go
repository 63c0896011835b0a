package offline

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/ingressconfig"
)

const bucketIngress bucket = "ingress"

// ingressKind is not in kinds, because few nodes have it.
var ingressKind = &kind{
	bucket: bucketIngress,
	object: func() object { return &corev1.Secret{} },
	list:   func() runtime.Object { return &corev1.SecretList{} },
	source: func(c kubernetes.Interface, _ string) *cache.ListWatch {
		return source(c.CoreV1().Secrets(ingressconfig.Namespace), ingressconfig.SecretSelector)
	},
}

// IngressSecrets returns a new informer for the configuration of the ingress proxy, whose objects are saved. The caller runs
// it, and at most one at a time. Factory must have been called.
func (s *Store) IngressSecrets() cache.SharedIndexInformer {
	return s.informer(ingressKind, newListWatch(s, ingressKind, ingressKind.source(s.client, s.node), s.client))
}

// ForgetIngressSecrets removes them from the disk, because they contain private keys. Their informer must have stopped.
func (s *Store) ForgetIngressSecrets() {
	keys, err := s.file.keys(bucketIngress)
	if err != nil {
		s.log.Warn("cannot read the offline store", "resource", string(bucketIngress), "err", err)
	}
	remove := func() ([]byte, error) { return nil, nil }
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.persisters[ingressKind]; p != nil {
		keys = append(keys, p.indexer.ListKeys()...) // they may not have been written yet
		delete(s.persisters, ingressKind)
	}
	for _, key := range keys {
		s.mark(slot{bucketIngress, key}, remove, promptly)
		s.mark(completeSlot(ingressKind), remove, promptly)
	}
}
