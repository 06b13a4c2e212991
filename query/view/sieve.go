package view

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/messaging/broker"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
	"github.com/granary-dev/granary/query/sql"
)

// Skip implements ViewService.SkipViewRows. It commits like a runner, so the runner then reads the checkpoint again.
func (s *Service) Skip(ctx context.Context, req *sqlv1.SkipViewRowsRequest) error {
	d, err := s.Broker.View(ctx, req.View)
	if err != nil {
		return err
	}
	for {
		state, err := s.Broker.ViewState(ctx, d)
		if err != nil || state.Stopped {
			return err
		}
		next := proto.CloneOf(cmp.Or(state.Checkpoint, firstCheckpoint(d)))
		switch {
		case req.Always:
			next.Skip = viewv1.Skip_SKIP_ALWAYS
		case state.Error == "" && next.Skip != viewv1.Skip_SKIP_BACKLOG:
			return &answer.Refusal{Code: codes.FailedPrecondition, Reason: NotFailing,
				Message: fmt.Sprintf("view %q is not failing; use --always to skip future bad rows", d.Name)}
		default:
			next.Skip = max(next.Skip, viewv1.Skip_SKIP_BACKLOG)
		}
		err = s.Broker.CommitView(ctx, d, state, next, broker.ViewOutput{Hops: state.Hops})
		if err == nil || answer.Of(err).Code != codes.Aborted {
			return err
		}
	}
}

// mayBeBadRow reports whether an error may depend on nothing but the input. An outage or a timeout must skip no row.
func mayBeBadRow(err error) bool {
	if err == nil {
		return false
	}
	switch r := answer.Of(err); r.Reason {
	case sql.LimitExceeded:
		return !slices.Contains(r.Metadata, "sql-timeout") && !slices.Contains(r.Metadata, "sql-temp-space")
	case sql.InvalidSQL, WindowTooLarge, broker.InvalidMessage, broker.MessageTooLarge:
		return true
	}
	return false
}

// sieve finds the rows of a window that make the statement fail, by running it on ever smaller parts.
type sieve struct {
	*runner
	window *window
	kept   []*scan.Buffer
	bad    []skippedRow
}

// separate returns nil if the kept rows give a result. Unless the runner may skip rows, it returns an error that names
// the first bad one. If no row is to blame, it returns the failure.
func (s *sieve) separate(ctx context.Context, failure error) error {
	if err := s.try(ctx); err != nil {
		return failure
	}
	if err := s.sift(ctx, &s.window.rows, false); err != nil {
		return err
	}
	// Rows may fail only together, as in a sum that overflows. A limit that a window exceeds is not the fault of a row.
	err := s.try(ctx, s.kept...)
	if mayBeBadRow(err) && answer.Of(err).Code != codes.ResourceExhausted {
		parts := s.kept
		s.kept, err = nil, nil
		for i := 0; i < len(parts) && err == nil; i++ {
			err = s.sift(ctx, parts[i], true)
		}
	}
	if err == nil && len(s.bad) == 0 {
		return failure
	}
	return err
}

func (s *sieve) try(ctx context.Context, rows ...*scan.Buffer) error {
	trial := s.sink.trial()
	return s.evaluate(ctx, s.window, func(row *sqlv1.Row) error {
		_, err := trial.row(s.window, row)
		return err
	}, rows...)
}

// sift keeps the rows that the statement accepts: on their own, or together with those kept so far.
func (s *sieve) sift(ctx context.Context, rows *scan.Buffer, together bool) error {
	input := []*scan.Buffer{rows}
	if together {
		input = slices.Concat(s.kept, input)
	}
	failure := s.try(ctx, input...)
	if failure == nil {
		s.kept = append(s.kept, rows)
	}
	if !mayBeBadRow(failure) || rows.Len() == 0 {
		return failure
	}
	var halves [2]scan.Buffer
	for page, err := range rows.Scan(ctx, scan.Request{}) {
		if err != nil {
			return err
		} else if rows.Len() == 1 {
			return s.reject(&page[0], failure)
		}
		for i := range page {
			halves[min(1, halves[0].Len()/(rows.Len()/2))].Add(&page[i])
		}
	}
	if err := s.sift(ctx, &halves[0], together); err != nil {
		return err
	}
	return s.sift(ctx, &halves[1], together)
}

// reject names a row by a condition that selects it. Its key and payload are not for every reader of the view.
func (s *sieve) reject(row *scan.Row, failure error) error {
	refusal := *answer.Of(failure)
	refusal.Message = fmt.Sprintf("row of %s with %s (%s): %s", s.settings.Source, s.skipped(row, "").condition,
		time.UnixMicro(row.Time).UTC().Format(time.RFC3339), answer.Text(refusal.Message, 512))
	if s.skip != viewv1.Skip_SKIP_UNSPECIFIED {
		s.bad = append(s.bad, s.skipped(row, refusal.Message))
		return nil
	}
	if p, ok := s.sink.(*publisher); ok {
		refusal.Message += "; to go on without it, run: granary view skip " + p.definition.Name
	}
	return &refusal
}

// report counts the bad rows and passes them to the sink, once the other rows have given a result.
func (s *sieve) report() {
	for _, row := range s.bad {
		s.progress.Bad, s.progress.LastBad = s.progress.Bad+1, row.reason
		s.sink.skip(row)
	}
}
