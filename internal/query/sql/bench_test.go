package sql

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"strconv"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/query/scan"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

var benchRows = flag.Int("rows", 100_000, "rows of each table in BenchmarkQuery")

// generated is a scanner whose rows take no memory. Like a cluster, it finds one key's rows without reading the others.
type generated int

const generatedKeys = 5000

func (n generated) Scan(_ context.Context, r scan.Request) iter.Seq2[[]scan.Row, error] {
	return func(yield func([]scan.Row, error) bool) {
		first, step := 0, 1
		if r.Keys == scan.Key(r.Keys.From) {
			first, _ = strconv.Atoi(r.Keys.From)
			step = generatedKeys
		}
		var batch []scan.Row
		var event accountv1.Charged
		for i := first; i < int(n); i += step {
			event.TransactionId, event.Merchant, event.AmountCents = strconv.Itoa(i), strconv.Itoa(i*7%9973), int64(i%20_000)
			data, _ := event.MarshalVT()
			at := noon.Add(time.Duration(i) * 9 * time.Second)
			batch = append(batch, scan.Row{Key: strconv.AppendInt(nil, int64(i%generatedKeys), 10), Seq: uint64(i),
				Time: at.UnixMicro(), EventTime: at.UnixNano(), Type: "granary.account.v1.Charged", Data: data})
			if len(batch) == 1024 {
				if !yield(batch, nil) {
					return
				}
				batch = batch[:0]
			}
		}
		yield(batch, nil)
	}
}

func BenchmarkQuery(b *testing.B) {
	for _, q := range [][2]string{
		{"sum", "SELECT count(*), sum(amount_cents) FROM account_charged WHERE merchant <> ''"},
		{"all", "SELECT * FROM account_charged"},
		{"json", "SELECT sum(data ->> 'amount_cents') FROM account_events"},
		{"group", "SELECT merchant, count(*), max(event_time) FROM account_charged GROUP BY merchant"},
		{"sort", "SELECT * FROM account_charged ORDER BY amount_cents"},
		{"window", `SELECT sum(amount_cents) OVER (PARTITION BY key ORDER BY event_time ROWS 9 PRECEDING)
			FROM account_charged`},
		{"join", "SELECT sum(b.amount_cents) FROM account_charged a JOIN account_charged b USING (key, transaction_id)"},
	} {
		b.Run(q[0], func(b *testing.B) {
			s, err := Prepare(b.Context(), builtin, q[1], Options{})
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			in := Input{Scanner: generated(*benchRows)}
			for b.Loop() {
				if err := s.Run(b.Context(), in, func(*sqlv1.Row) error { return nil }); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.N**benchRows)/b.Elapsed().Seconds(), "rows/s")
		})
	}
}

func BenchmarkPrepareAndRun(b *testing.B) {
	for i := 0; b.Loop(); i++ {
		text := fmt.Sprint("SELECT amount_cents FROM account_charged WHERE key = ", i%generatedKeys)
		if _, err := try(b.Context(), builtin, text, Options{}, Input{Scanner: generated(generatedKeys)}); err != nil {
			b.Fatal(err)
		}
	}
}
