package sql

import (
	"context"
	"iter"
	"strconv"
	"time"

	"github.com/granary-dev/granary/cluster/history/scan"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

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
