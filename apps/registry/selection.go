package registry

import (
	"context"
	"sync"
)

// Selection lists the apps with some property, and reads an app only after it has changed. Its zero value is ready.
type Selection struct {
	mu    sync.Mutex
	known map[string]selectedApp
}

type selectedApp struct {
	revision uint64
	selected bool
}

// Update returns the names of the selected apps. An app that cannot be read stays as it was.
func (s *Selection) Update(ctx context.Context, r *Registry, selects func(*App) bool) (names []string, _ error) {
	index, err := r.Index(ctx)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	before := s.known
	s.mu.Unlock()
	known := map[string]selectedApp{}
	for _, listing := range index {
		k := before[listing.Name]
		if k.revision < listing.Revision && !listing.Deleting {
			if a, err := r.Load(ctx, listing.Name); err == nil {
				k = selectedApp{a.State.Revision, selects(a)}
			}
		}
		known[listing.Name] = k
		if k.selected && !listing.Deleting {
			names = append(names, listing.Name)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = known
	return names, nil
}
