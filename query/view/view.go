// Package view runs continuous queries: for one client, or as views that publish their rows to topics.
//
// Invariant: a checkpoint and the rows that lead up to it are committed together, and a view's memory can be rebuilt
// from its checkpoint. So any node can take a view over, and two may briefly run the same one.
package view

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/messaging/broker"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
	"github.com/granary-dev/granary/query/sql"
)

// Error reasons. They are part of the public API.
const (
	InvalidView    = "INVALID_VIEW"
	WindowTooLarge = "WINDOW_TOO_LARGE"
	NotFailing     = "VIEW_NOT_FAILING"
)

// maxQueryBytes is small because every node polls the definitions.
const maxQueryBytes = 32 << 10

// Allow returns an error for a table that a query may not read.
type Allow = func(*sql.Table) error

// CatalogFunc returns the current tables, or at least those that a statement may name.
type CatalogFunc = func(ctx context.Context, statement string) (*sql.Catalog, error)

// Service runs a node's continuous queries. It is safe for concurrent use.
type Service struct {
	Broker  *broker.Broker
	Scanner scan.Scanner
	// Catalog is for stored views. CallerCatalog is for requests, and omits what the caller must not know of.
	Catalog, CallerCatalog CatalogFunc
	// Limits apply to each run of a statement.
	Limits sql.Limits

	buffered atomic.Int64 // bytes in open windows
	running  sync.Map     // from view name to *sample
}

// Create implements ViewService.CreateView.
func (s *Service) Create(ctx context.Context, req *sqlv1.CreateViewRequest, allow Allow,
) (*sqlv1.CreateViewResponse, error) {
	if req.Query.SizeVT() > maxQueryBytes {
		return nil, invalid("sql", "a view's statement and parameters may have at most %d bytes", maxQueryBytes)
	}
	d := &viewv1.Definition{Name: req.View}
	q, err := s.prepare(ctx, s.CallerCatalog, req.Query, func(t *sql.Table) error {
		if t.Type == sqlv1.TableType_TABLE_TYPE_SYSTEM { // their rows depend on the caller
			return invalid("sql", "a view cannot read the system table %s", t.Name)
		}
		d.Tables = append(d.Tables, &sqlv1.Table{Type: t.Type, Source: t.Source})
		return allow(t)
	})
	if err != nil {
		return nil, err
	}
	q.statement.Close()
	if d.Query, d.Input = q.settings, q.topic; q.topic != nil && q.topic.Name == d.Name {
		return nil, answer.Invalid(InvalidView, "view", "must differ from the topic that the view follows")
	}
	if d.Start, d.Superseded, err = s.Broker.MergeStart(ctx, q.source, req.Start); err != nil {
		return nil, err
	}
	return s.Broker.CreateView(ctx, d)
}

// Describe returns a view with its committed progress.
func (s *Service) Describe(ctx context.Context, d *viewv1.Definition) (*sqlv1.View, error) {
	state, err := s.Broker.ViewState(ctx, d)
	return &sqlv1.View{
		Name: d.Name, Query: d.Query, Progress: state.GetCheckpoint().GetProgress(), Error: state.GetError(),
		SkipsBadRows: state.GetCheckpoint().GetSkip() == viewv1.Skip_SKIP_ALWAYS,
	}, err
}

// Run advances a view until the context ends or an error occurs. It records the error if retrying may not help.
func (s *Service) Run(ctx context.Context, d *viewv1.Definition) error {
	state, err := s.Broker.ViewState(ctx, d)
	if err != nil {
		return err
	}
	if err = s.resume(ctx, d, state); ctx.Err() != nil {
		return err
	}
	refusal := answer.Of(err)
	if refusal.Code == codes.Aborted { // that is no failure if it was caused by Skip or an erasure
		now, err := s.Broker.ViewState(ctx, d)
		restarted := !now.GetStopped() && len(now.GetStaged()) == 0 && proto.Equal(now.GetCheckpoint(), state.Checkpoint)
		if err == nil && (restarted || now.Checkpoint.GetSkip() > state.Checkpoint.GetSkip()) {
			return s.Run(ctx, d)
		}
	}
	if text := answer.Text(refusal.Message, 1024); refusal.Code != codes.Aborted && text != state.Error {
		_ = s.Broker.FailView(ctx, d, state.Version, text) // the caller logs the error anyway
	}
	return err
}

func (s *Service) resume(ctx context.Context, d *viewv1.Definition, state *viewv1.State) error {
	from, sample := cmp.Or(state.Checkpoint, firstCheckpoint(d)), s.sampleOf(ctx, d)
	sample.observe(from, false)
	if err := s.Broker.DrainView(ctx, d, state.Hops, uint64(len(state.Outbox))); err != nil {
		return err
	}
	state.Outbox, state.Staged = nil, nil
	// A name can come to mean another table, which the view's creator may not be allowed to read.
	q, err := s.prepare(ctx, s.Catalog, d.Query, func(t *sql.Table) error {
		if !slices.ContainsFunc(d.Tables, t.Is) {
			return invalid("sql", "%s is not the table that the view was created with", t.Name)
		}
		return nil
	}, d.Tables...)
	if err != nil {
		return err
	}
	defer q.statement.Close()
	if err := s.Broker.CheckTopic(ctx, d.Input); err != nil {
		return err
	}
	p := newPublisher(s.Broker, d, state, q.statement.Columns)
	p.observe = sample.observe
	return q.run(ctx, d, from, p)
}
