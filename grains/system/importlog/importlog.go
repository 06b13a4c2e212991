// Package importlog is the kind that remembers imported rows beyond the id window. One grain holds one batch, or the
// summary of one import.
package importlog

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

const (
	maxEvents    = 10_000
	maxFileBytes = 1024
)

// Kind is part of every binary made by granary.Main.
var Kind = grains.Kind[*importlogv1.Batch]{
	Name:    "granary.import",
	Version: 2,
	Doc:     "hashes of the rows published by granary import",
	Handlers: grains.Handlers[*importlogv1.Batch]{grains.On(started), grains.On(finished), grains.Query(read),
		grains.On(progressed), grains.On(undo)},
	Earlier: []grains.Logic[*importlogv1.Batch]{{Version: 1,
		Handlers: grains.Handlers[*importlogv1.Batch]{grains.On(started), grains.On(finished), grains.Query(read)}}},
}

func started(t *grains.Turn, b *importlogv1.Batch, e *importlogv1.Started) error {
	switch n := len(e.GetIdentities()); {
	case b.GetStarted() != nil:
		return grains.Reject("the batch has already started")
	case n == 0 || n > maxEvents || n != len(e.GetContents()):
		return grains.Reject("identities and contents must have the same length, from 1 to 10,000")
	case len(e.GetFile()) > maxFileBytes:
		return grains.Reject("file must be at most 1,024 bytes")
	}
	b.Started = &importlogv1.Started{
		Identities: slices.Clone(e.GetIdentities()), Contents: slices.Clone(e.GetContents()), File: e.GetFile(),
	}
	b.StartedAtMicros = t.Now().UnixMicro()
	return nil
}

func finished(_ *grains.Turn, b *importlogv1.Batch, e *importlogv1.Finished) error {
	switch refused := e.GetRefused(); {
	case b.GetStarted() == nil || b.GetFinished() != nil:
		return grains.Reject("the batch is not in flight")
	case len(refused) > len(b.GetStarted().GetIdentities()) || !slices.IsSorted(refused):
		return grains.Reject("refused must be ascending indexes into the batch")
	}
	b.Finished = &importlogv1.Finished{Refused: slices.Clone(e.GetRefused())}
	return nil
}

func read(v *grains.View, b *importlogv1.Batch, _ *importlogv1.Read) (*importlogv1.Record, error) {
	return &importlogv1.Record{Batch: b, AgeMicros: v.Now.UnixMicro() - b.GetStartedAtMicros()}, nil
}
