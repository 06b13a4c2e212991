package importer

import (
	"context"
	"crypto/rand"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/internal/paging"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// timeMargin widens the search for earlier batches, to find rows whose time was edited or read in another zone or
// date order.
const timeMargin = 366 * 24 * time.Hour

// scope starts the keys of the batches that an import is compared with.
func (o Options) scope() string { return fmt.Sprintf("%s:%x:", o.Kind, xxhash.Sum64String(o.Source)) }

// newBatchGrain puts the rows' time range in the key, so that a listing is enough to pass over unrelated batches.
func (o Options) newBatchGrain(first, last time.Time, importID string) string {
	return fmt.Sprintf("%s/%s%d:%d:%s.%s", importlog.Kind.Name, o.scope(), first.Unix(), last.Unix(), rand.Text(),
		importID)
}

// loggedBatch is a grain of the log, with the time range of its rows in Unix seconds.
type loggedBatch struct {
	grain, importID string
	first, last     int64
}

func (b loggedBatch) overlaps(first, last time.Time) bool {
	untimed := b.first < 0 || first.IsZero()
	return untimed || b.first <= last.Add(timeMargin).Unix() && b.last >= first.Add(-timeMargin).Unix()
}

func (o Options) listLog(ctx context.Context, prefix string) iter.Seq2[*granaryv1.GrainSummary, error] {
	fetch := func(token string) ([]*granaryv1.GrainSummary, string, error) {
		ctx, cancel := context.WithTimeout(ctx, o.RetryFor)
		defer cancel()
		request := &granaryv1.ListRequest{Kind: importlog.Kind.Name, Prefix: prefix, PageSize: 1000, PageToken: token}
		page, err := granaryv1.NewGrainServiceClient(o.Conn).List(ctx, request)
		return page.GetGrains(), page.GetNextPageToken(), err
	}
	return paging.All(fetch)
}

func (o Options) listBatches(ctx context.Context) (batches []loggedBatch, _ error) {
	for g, err := range o.listLog(ctx, o.scope()) {
		if err != nil {
			return nil, err
		}
		b := loggedBatch{grain: g.GetGrain()}
		_, span, _ := strings.Cut(b.grain, o.scope())
		_, b.importID, _ = strings.Cut(span, ".")
		_, err = fmt.Sscanf(span, "%d:%d:", &b.first, &b.last)
		if err == nil {
			batches = append(batches, b)
		}
	}
	return batches, nil
}

// readLog visits the batches that may hold rows of a time range.
func (o Options) readLog(ctx context.Context, first, last time.Time, visit func(Import, *importlogv1.Record) error,
) error {
	batches, err := o.listBatches(ctx)
	for i := 0; err == nil && i < len(batches); i++ {
		if batches[i].overlaps(first, last) {
			err = o.readBatch(ctx, batches[i], visit)
		}
	}
	return err
}

func (o Options) readBatch(ctx context.Context, b loggedBatch, visit func(Import, *importlogv1.Record) error) error {
	i, err := o.imports.get(ctx, o, b.importID)
	if err != nil {
		return err
	}
	r, err := o.readRecord(ctx, b.grain)
	if err != nil {
		return err
	}
	return visit(i, r)
}

func (o Options) readRecord(ctx context.Context, grain string) (*importlogv1.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, o.RetryFor)
	defer cancel()
	r := &importlogv1.Record{}
	_, err := client.Query(ctx, o.Conn, grain, &importlogv1.Read{}, r)
	return r, err
}

func (o Options) writeLog(ctx context.Context, grain string, event proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, o.RetryFor)
	defer cancel()
	_, err := client.Ask(ctx, o.Conn, grain, event, nil)
	return err
}
