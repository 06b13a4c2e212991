package appload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// The default weights. Labels are rare, but a model needs false ones, for whose maturity a run cannot wait.
	eventWeight, learntLabelWeight, labelWeight = 10, 3, 1
	// maxCatalogue is the most records that are generated for a catalogue before a run.
	maxCatalogue = 100_000
)

func (f *Feed) setWeights() error {
	for _, name := range slices.Sorted(maps.Keys(f.o.Mix)) {
		if spec.Find(f.types, name) == nil {
			return errors.New("--mix: " + spelling.Unknown("event", name, spec.Names(f.types)))
		}
	}
	for _, t := range f.types {
		t.weight = f.o.Mix[t.Name]
		if len(f.o.Mix) == 0 {
			t.weight = f.defaultWeight(t)
		}
		f.weights += t.weight
	}
	if f.weights == 0 {
		return errors.New("--mix needs a weight above 0")
	}
	return nil
}

func (f *Feed) defaultWeight(t *eventType) int {
	isLearnt := func(m *appv1.ModelSpec) bool { return m.Label != "" && spec.LabelEvent(m.Label) == t.Name }
	isAnswered := t.ranker != nil || spec.Index(f.spec.Decide, t.Name) >= 0
	switch {
	case slices.ContainsFunc(f.spec.Models, isLearnt):
		return learntLabelWeight
	case len(t.references) > 0 && len(t.claims) == 0 && !isAnswered:
		return labelWeight
	}
	return eventWeight
}

func (f *Feed) drawType() *eventType {
	i := 0
	for draw := f.random.IntN(f.weights); draw >= f.types[i].weight; i++ {
		draw -= f.types[i].weight
	}
	return f.types[i]
}

// LoadCatalogues sends a record for each key of the events that replace one, because real traffic meets a full
// catalogue. Call it before the run.
func (f *Feed) LoadCatalogues(ctx context.Context, conn grpc.ClientConnInterface) error {
	records := f.catalogues()
	if len(records) == 0 {
		return nil
	}
	feed := f.Driver()
	feed.Next = driver.Each(records)
	r, err := driver.Run(ctx, feed, driver.Options{Conns: []grpc.ClientConnInterface{conn}, Streams: 1, Window: 8}, nil)
	if err != nil {
		return fmt.Errorf("load the catalogue: %w", err)
	}
	if r.Acknowledged < r.Sent {
		return fmt.Errorf("load the catalogue: %d of %d records were stored: %s", r.Acknowledged, r.Sent, r.FirstRefusal)
	}
	f.traffic = newTraffic()
	f.catalogued = r.Sent
	return nil
}

func (f *Feed) catalogues() (records []*Event) {
	if f.replay != nil {
		for _, row := range f.replay.catalogue {
			e := &Event{prepared: true}
			f.renew(e, row, 0)
			records = append(records, e)
		}
		return records
	}
	for _, t := range f.types {
		key := slices.IndexFunc(t.fields, func(f *field) bool { return f.key && f.Value == "" })
		if !t.Replaces || key < 0 || t.fields[key].Type == appv1.Type_TYPE_BOOL {
			continue
		}
		for n := range min(t.fields[key].cardinality, maxCatalogue) {
			f.seq++
			e := f.generate(t, 0)
			e.row[key] = f.unique(t.fields[key].Type, int64(n))
			records = append(records, e)
		}
	}
	return records
}
