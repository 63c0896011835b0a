package image

import (
	"maps"
	"strings"
	"sync"
)

// failures stores why images could not be pulled, for the status during back-off.
type failures struct {
	mu   sync.Mutex
	text map[string]string
}

func (f *failures) set(key, text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.text == nil {
		f.text = map[string]string{}
	}
	f.text[key] = text
}

func (f *failures) get(key string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.text[key]
}

func (f *failures) forget(prefix string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.text, func(key string, _ string) bool { return strings.HasPrefix(key, prefix) })
}
