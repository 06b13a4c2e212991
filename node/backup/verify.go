package backup

import (
	"context"
	"errors"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/segment"
)

// Verified is the result of [Repository.Verify].
type Verified struct {
	Backups int       `json:"backups"`
	Objects int       `json:"objects"`
	Bytes   int64     `json:"bytes"`
	Damaged []*Damage `json:"damaged"`
}

// Verify reads every object of one backup, or of all if id is empty, and compares it with its checksum.
func (r *Repository) Verify(ctx context.Context, id string) (*Verified, error) {
	backups, damaged, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	if id != "" {
		backups = slices.DeleteFunc(backups, func(m *Manifest) bool { return m.ID != id })
		damaged = slices.DeleteFunc(damaged, func(d *Damage) bool { return d.Backups[0] != id })
	}
	v := &Verified{Backups: len(backups) + len(damaged), Damaged: append([]*Damage{}, damaged...)}
	if v.Backups == 0 {
		return nil, r.noBackup(id)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelism)
	checks, users := map[string]func() error{}, map[string][]string{}
	for _, m := range backups {
		r.addChecks(ctx, m, checks)
		for name, size := range m.objects() {
			if users[name] = append(users[name], m.ID); len(users[name]) == 1 {
				v.Objects, v.Bytes = v.Objects+1, v.Bytes+size
			}
		}
	}
	r.begin("checking objects", len(checks))
	found := make([]*Damage, len(checks))
	for i, name := range slices.Sorted(maps.Keys(checks)) {
		g.Go(func() error {
			defer r.advance(1, 0)
			if err := checks[name](); !errors.As(err, &found[i]) {
				return err
			}
			found[i].Backups = users[name]
			return nil
		})
	}
	err = g.Wait()
	v.Damaged = append(v.Damaged, slices.DeleteFunc(found, func(d *Damage) bool { return d == nil })...)
	return v, err
}

func (r *Repository) addChecks(ctx context.Context, m *Manifest, checks map[string]func() error) {
	for _, s := range m.Shards {
		for _, c := range s.chunks() {
			checks[c.object()] = func() error { _, err := r.readChunk(ctx, c); return err }
		}
		for _, seg := range s.Segments {
			checks[seg.stored().Name] = func() error { return r.checkSegment(ctx, seg.stored()) }
		}
	}
}

func (r *Repository) checkSegment(ctx context.Context, info segment.Info) error {
	err := segment.Verify(ctx, r.Store, info)
	if errors.Is(err, archive.ErrNotFound) {
		return &Damage{Object: info.Name, Problem: "missing"}
	}
	if d, ok := errors.AsType[*segment.DamageError](err); ok {
		return &Damage{Object: info.Name, Problem: d.Err.Error()}
	}
	r.advance(0, info.Size)
	return err
}
