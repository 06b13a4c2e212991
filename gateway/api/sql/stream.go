package sql

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
)

const (
	sqlResponseBytes = 128 << 10
	sqlProgressEvery = 500 * time.Millisecond
)

// sqlSender sends a result on its own goroutine. So progress is reported during a long step, and a client that does not
// read cannot hold the query's slot for more than twice limits.sql-timeout.
type sqlSender struct {
	query  *sqlQuery
	srv    grpc.ServerStream
	limits sql.Limits
	// open holds the batch that is being filled, except while a goroutine works on it.
	open chan *rowBatch
	// full is closed after the last row.
	full chan *rowBatch
	// done is closed when the goroutine has set err and ended.
	done chan struct{}
	err  error
}

type rowBatch struct {
	rows []*sqlv1.Row
	size int
}

// streamSQL is SQLService.StreamQuery.
func (s *Service) streamSQL(req *sqlv1.StreamQueryRequest, srv grpc.ServerStream) error {
	return s.withQuery(srv.Context(), req, func(q *sqlQuery) error {
		sender := &sqlSender{query: q, srv: srv, limits: s.Limits,
			open: make(chan *rowBatch, 1), full: make(chan *rowBatch), done: make(chan struct{})}
		sender.open <- &rowBatch{}
		s.Life.Go(func() {
			defer close(sender.done)
			sender.err = sender.send()
		})
		err := q.run(sender.add)
		close(sender.full)
		ctx, cancel := s.Limits.WithTimeout(q.ctx)
		defer cancel()
		select {
		case <-sender.done:
			return cmp.Or(err, sender.err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

func (s *sqlSender) add(row *sqlv1.Row, size int) (err error) {
	b := <-s.open
	if b.rows, b.size = append(b.rows, row), b.size+size; b.size >= sqlResponseBytes {
		ctx, cancel := s.limits.WithTimeout(s.query.ctx)
		defer cancel()
		select {
		case s.full <- b:
		case <-s.done:
			err = s.err
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		b = &rowBatch{}
	}
	s.open <- b
	return err
}

func (s *sqlSender) send() error {
	response := &sqlv1.StreamQueryResponse{Columns: s.query.Columns}
	tick := time.Tick(sqlProgressEvery)
	for more := true; ; {
		response.Stats = s.query.stats()
		if !more {
			response.Warnings = s.query.warnings()
		}
		if err := s.srv.SendMsg(response); err != nil || !more {
			return err
		}
		var b *rowBatch
		select {
		case b, more = <-s.full:
		case <-tick:
		case <-s.query.ctx.Done():
			return context.Cause(s.query.ctx)
		}
		if b == nil {
			b = s.takeOpen(more)
		}
		response = &sqlv1.StreamQueryResponse{Rows: b.rows}
	}
}

// takeOpen returns the rows that do not fill a batch yet.
func (s *sqlSender) takeOpen(running bool) *rowBatch {
	if !running {
		return <-s.open
	}
	select {
	case b := <-s.open:
		s.open <- &rowBatch{}
		return b
	default: // add is running, and may be waiting for this goroutine
		return &rowBatch{}
	}
}
