package archiver

import (
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
)

// mergeAge is the age, in units of [Policy.MergeSpan], from which segments are merged. History expires by whole
// segments, so merging recent ones would prolong short retention periods.
const mergeAge = 7

// reorganize moves a segment into this cluster's part of the shared archive, or merges small ones. It reports
// whether there was anything to do.
func (l *leader) reorganize(ctx context.Context) (found bool, err error) {
	segments := slices.DeleteFunc(slices.Clone(l.Segments), func(s entry.Segment) bool {
		return s.Last > l.Floor || l.isLost(s)
	})
	home := l.namespace() + "/"
	for _, s := range segments {
		if l.cfg.Shared != nil && !strings.HasPrefix(s.Name, home) {
			return true, l.upload(ctx, s)
		}
	}
	if run := mergeable(segments, l.now(), l.cfg.Policy); run != nil {
		return true, l.merge(ctx, run)
	}
	return false, nil
}

func (l *leader) upload(ctx context.Context, s entry.Segment) (err error) {
	moved := s
	if moved.Name, err = l.newName(ctx); err != nil {
		return err
	}
	if err := l.cfg.Admit(ctx, false, int(s.Size)); err != nil {
		return err
	}
	src, err := l.Store().Get(ctx, s.Name, 0, -1)
	if err != nil {
		return err
	}
	defer src.Close()
	if err := l.put(ctx, segment.Info(moved), segment.Checked(src, segment.Info(s))); err != nil {
		l.suspect(s.Name)
		return err
	}
	l.propose(entry.ManifestChange{Remove: []string{s.Name}, Add: []entry.Segment{moved}}, func() {})
	return nil
}

// mergeable returns the first run of small, adjacent segments from the same span of time, or nil.
func mergeable(segments []entry.Segment, now int64, p Policy) []entry.Segment {
	span := p.MergeSpan.Microseconds()
	for i, first := range segments {
		end, size := i+1, first.Size
		for ; end < len(segments); end++ {
			s := segments[end]
			if size += s.Size; size > p.SealBytes/8 || s.First != segments[end-1].Last+1 ||
				s.MaxTime/span != first.MaxTime/span {
				break
			}
		}
		if end > i+1 && first.MaxTime/span < now/span-mergeAge {
			return segments[i:end]
		}
	}
	return nil
}

func (l *leader) merge(ctx context.Context, run []entry.Segment) error {
	var names []string
	keep := func(uint64, *entry.Record) segment.Action { return segment.Keep }
	info, err := l.write(ctx, func(w *segment.Writer) error {
		for _, s := range run {
			src, err := l.open(ctx, segment.Info(s))
			if err != nil {
				return err
			}
			if _, err := segment.Rewrite(ctx, w, src, keep); err != nil {
				return err
			}
			names = append(names, s.Name)
		}
		return nil
	})
	if err == nil {
		l.propose(entry.ManifestChange{Remove: names, Add: []entry.Segment{info}}, func() {})
	}
	return err
}
