package sql

import (
	"errors"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/query/pushdown"
)

// registerGroupFunctions adds the functions that package pushdown describes.
func (s *Statement) registerGroupFunctions() error {
	const flags = sqlite3.DETERMINISTIC | sqlite3.INNOCUOUS
	err := s.conn.CreateFunction(pushdown.ConstantFunction, 1, flags, func(ctx sqlite3.Context, arg ...sqlite3.Value) {
		s.run.constants[arg[0].Int()].result(ctx)
	})
	for _, function := range []string{"count", "sum", "total", "avg"} {
		create := func() sqlite3.AggregateFunction { return &weighted{function: function} }
		err = errors.Join(err, s.conn.CreateWindowFunction(pushdown.AggregatePrefix+function, 3, flags, create))
	}
	return err
}

// weighted is count, sum, total or avg over rows that stand for groups.
type weighted struct {
	function string
	sum      sum
}

func (w *weighted) Step(_ sqlite3.Context, arg ...sqlite3.Value) {
	w.sum.add(arg[0], arg[1].Int64(), arg[2].Int64())
}

func (w *weighted) Value(ctx sqlite3.Context) {
	switch {
	case w.function == "count":
		ctx.ResultInt64(w.sum.count)
	case w.function == "sum":
		w.sum.Value(ctx)
	case w.function == "total":
		ctx.ResultFloat(w.sum.total())
	case w.sum.count > 0:
		ctx.ResultFloat(w.sum.total() / float64(w.sum.count))
	}
}
