package sql

import (
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/sql"
)

func TestHalfOfTheSlotsGetTheHistoryTimeout(t *testing.T) {
	const slots = 4
	training := sql.SystemTable("training", "", &v1.Reminder{}, nil)
	training.NeedsHistory = true
	s := &Service{Life: &api.Lifecycle{}, Queries: slots, slots: make(chan struct{}, slots),
		Limits: sql.Limits{Timeout: time.Hour, HistoryTimeout: 24 * time.Hour},
		tables: sql.NewCatalog(&grains.Catalog{}, training)}
	for round := range 2 {
		var long []bool
		var export func() error
		export = func() error {
			if len(long) == slots {
				return nil
			}
			return s.withQuery(t.Context(), &sqlv1.StreamQueryRequest{Sql: "SELECT 1 FROM training"}, func(q *sqlQuery) error {
				deadline, _ := q.ctx.Deadline()
				long = append(long, time.Until(deadline) > time.Hour)
				return export()
			})
		}
		err := export()
		if err != nil || !slices.Equal(long, []bool{true, true, false, false}) {
			t.Errorf("round %d: got the long timeout %v, %v", round, long, err)
		}
	}
}
