package view

import (
	"context"

	"google.golang.org/protobuf/proto"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
	"github.com/granary-dev/granary/query/sql"
)

const (
	responseBytes = 256 << 10
	// maxRowBytes keeps a response within gRPC's default limit.
	maxRowBytes = 3 << 20
)

// Follow implements ViewService.Follow. It returns only with an error.
func (s *Service) Follow(
	ctx context.Context, req *sqlv1.FollowRequest, allow Allow, send func(*sqlv1.FollowResponse) error,
) error {
	q, err := s.prepare(ctx, s.CallerCatalog, req.Query, allow)
	if err != nil {
		return err
	}
	defer q.statement.Close()
	d := &viewv1.Definition{}
	if d.Start, d.Superseded, err = s.Broker.MergeStart(ctx, q.source, req.Start); err != nil {
		return err
	}
	if err := send(&sqlv1.FollowResponse{Columns: q.statement.Columns}); err != nil {
		return err
	}
	return q.run(ctx, d, firstCheckpoint(d), &follower{send: send})
}

// follower is the sink of a client's query.
type follower struct {
	send     func(*sqlv1.FollowResponse) error
	rows     []*sqlv1.Row
	size     int
	reported *sqlv1.Progress
}

func (f *follower) row(_ *window, row *sqlv1.Row) (size int, err error) {
	if size = row.SizeVT(); size > maxRowBytes {
		return 0, sql.Exceeded("row", "a row of the result is larger than 3 MiB; select fewer or shorter values")
	}
	if f.size > 0 && f.size+size > responseBytes {
		err = f.respond(nil)
	}
	f.rows, f.size = append(f.rows, row), f.size+size
	return size, err
}

// discard is never needed: a client's query skips no bad rows.
func (f *follower) discard(int, int) {}

// skip leaves it to the progress to report the row.
func (f *follower) skip(skippedRow) {}

func (f *follower) trial() sink {
	return &follower{send: func(*sqlv1.FollowResponse) error { return nil }}
}

func (f *follower) flush(_ context.Context, c *viewv1.Checkpoint, _ bool) error {
	if proto.Equal(c.Progress, f.reported) { // it counts the rows too
		return nil
	}
	f.reported = c.Progress
	return f.respond(c.Progress)
}

func (f *follower) respond(progress *sqlv1.Progress) error {
	rows := f.rows
	f.rows, f.size = nil, 0
	return f.send(&sqlv1.FollowResponse{Rows: rows, Progress: progress})
}
