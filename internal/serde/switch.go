package serde

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// A Switch replaces its Registry whenever the settings change at run time. The zero value is ready, and is safe for concurrent use.
type Switch struct {
	// BuiltIn, if it is set before the first use, reaches the registry that applies while the settings have no URL.
	BuiltIn http.RoundTripper

	mu       lock.Mutex
	settings map[string]string
	current  *Registry
	openedAt time.Time
	closed   bool
}

// Use returns a Registry for the settings, which NewRegistry describes. If they have changed, it closes the previous Registry.
// If the settings cannot be used, for example because a truststore is missing, each call of the returned Registry fails with the cause.
func (s *Switch) Use(prefix string, settings map[string]string) *Registry {
	s.mu.Lock()
	defer s.mu.Unlock()
	retryDue := s.current != nil && s.current.unusable != nil && time.Since(s.openedAt) > failureLifetime
	unchanged := !s.openedAt.IsZero() && maps.Equal(settings, s.settings)
	if s.closed || (unchanged && !retryDue) {
		return s.current
	}
	s.current.Close()
	next, err := openWithoutWaiting(prefix, settings)
	if err != nil {
		next = &Registry{unusable: fmt.Errorf("the settings of the schema registry cannot be used: %w", err)}
	} else if next == nil && s.BuiltIn != nil {
		next = NewBuiltInRegistry(s.BuiltIn)
	}
	s.settings = settings
	s.current = next
	s.openedAt = time.Now()
	return next
}

// openWithoutWaiting is NewRegistry for a caller that holds a lock. It accepts only regular files as keystores and truststores,
// because reading a named pipe or a terminal might never end.
func openWithoutWaiting(prefix string, settings map[string]string) (*Registry, error) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if !strings.HasSuffix(key, ".location") {
			continue
		}
		path := strings.TrimSpace(settings[key])
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // NewRegistry reports a missing file
			return nil, fmt.Errorf("%s: %s is not a regular file", key, path)
		}
	}
	return NewRegistry(prefix, settings)
}

// Close closes the current Registry. Use opens no new one afterwards.
func (s *Switch) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.current.Close()
}
