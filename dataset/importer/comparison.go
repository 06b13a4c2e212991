package importer

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/apps/serve/itemcheck"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// comparedRows of a file are enough to find a large share of unknown items.
const comparedRows = 2000

// comparison compares the rows of one type of event with a ranking's catalogue.
type comparison struct {
	first *part
	// local needs the role read.
	local itemcheck.Checker
	total appv1.CheckItemsResponse
	// lost has the cause for each item that would leave the lists. The last row of a key decides.
	lost map[string]string
}

func (p *part) isOfRankingApp() bool { return p.event != nil && len(p.app.Active.Spec.Rank) > 0 }

func newComparison(p *part) (*comparison, error) {
	draft, err := appplan.Draft(p.app.Active.Spec)
	if err != nil {
		return nil, err
	}
	local := itemcheck.Checker{Version: draft.Active, QuotesWhere: true,
		GetFeatures: func(ctx context.Context, req *appv1.GetFeaturesRequest) (*appv1.GetFeaturesResponse, error) {
			return callWithRetries(ctx, p.RetryFor, appv1.NewAppServiceClient(p.Conn).GetFeatures, req)
		},
		ListItems: func(ctx context.Context, req *appv1.ListItemsRequest) (*appv1.ListItemsResponse, error) {
			return callWithRetries(ctx, p.RetryFor, appv1.NewCatalogServiceClient(p.Conn).ListItems, req)
		}}
	return &comparison{first: p, local: local, lost: map[string]string{}}, nil
}

// check leaves the work to the node for a publisher, whose copy of the app lacks the rankings' definitions.
func (c *comparison) check(ctx context.Context, req *appv1.CheckItemsRequest) (*appv1.CheckItemsResponse, error) {
	p := c.first
	req.App, req.Event = p.app.Name, p.event.Name
	if len(p.app.Active.Spec.Rank[0].Variants) == 0 {
		return callWithRetries(ctx, p.RetryFor, appv1.NewCatalogServiceClient(p.Conn).CheckItems, req)
	}
	return c.local.Check(ctx, req)
}

// addFile compares every nth row.
func (c *comparison) addFile(ctx context.Context, p *part, nth int) error {
	var events []string
	rows, size := 0, 0
	for it, err := range p.items {
		if err == nil && (len(events) == itemcheck.MaxEvents || size > requestBytes) {
			p.Progress("comparing with the catalogue", rows, p.Summary.Len)
			err = c.addRows(ctx, events)
			events, size = nil, 0
		}
		if err != nil {
			return err
		}
		if it.label != "" {
			continue
		}
		if rows%nth == 0 {
			events = append(events, it.json)
			size += len(it.json)
		}
		rows++
	}
	return c.addRows(ctx, events)
}

func (c *comparison) addRows(ctx context.Context, events []string) error {
	res, err := c.check(ctx, &appv1.CheckItemsRequest{Events: events})
	if err != nil {
		return err
	}
	itemcheck.Add(&c.total, res)
	items, _ := c.first.event.Subject()
	if items == nil {
		return nil
	}
	for n, cause := range res.Losses {
		key := appplan.ItemKey(items, c.first.event.Read(events[n]))
		if cause == "" {
			delete(c.lost, key)
		} else {
			c.lost[key] = cause
		}
	}
	return nil
}

// warnOfUnknownItems must follow the sending of the rows, because another file may be the catalogue.
func warnOfUnknownItems(ctx context.Context, own Import, parts []*part) {
	isCatalog := func(p *part) bool { return p.event.Replaces }
	for _, p := range parts {
		if !p.isOfRankingApp() || isCatalog(p) || p.DryRun && slices.ContainsFunc(parts, isCatalog) {
			continue
		}
		err := p.matchItems(ctx, own)
		if err != nil {
			p.Warn(p.fileName() + " was not compared with the catalogue: " + status.Convert(err).Message())
		}
	}
}

func (p *part) matchItems(ctx context.Context, own Import) error {
	if !slices.ContainsFunc(p.app.Active.Spec.Events, (*appv1.EventSpec).GetReplaces) {
		return nil
	}
	c, err := newComparison(p)
	if err != nil {
		return err
	}
	err = c.addFile(ctx, p, 1+p.Summary.Len/comparedRows)
	if err != nil {
		return err
	}
	again := "import the file"
	if own.Undoable() {
		again = "run " + own.UndoCommand() + ", and import the file again"
	}
	for _, m := range c.total.Matches {
		if !itemcheck.IsLarge(m) {
			continue
		}
		share := float64(m.Unknown) / float64(m.Events)
		p.report.UnknownItemShare = max(p.report.UnknownItemShare, share)
		p.Warn(fmt.Sprintf("%.0f%% of the keys in the field %s of %s, such as %q, are not in the catalogue, so they count "+
			"for none of its items; if they are SKUs of its products, %s with --skus %[2]s=FEED; if they are products and the "+
			"catalogue has their sizes, import the catalogue again with --complete --shrink --map %[6]s=COLUMN, naming the "+
			"product's column, such as item_group_id", 100*share, m.Name, p.fileName(), excerpt.Of(m.Example), again,
			c.catalogKey()))
	}
	return nil
}

// catalogKey returns the name of the catalogue's field with the item's key.
func (c *comparison) catalogKey() string {
	for _, e := range c.local.Version.Events {
		if items, _ := e.Subject(); items != nil {
			return e.Fields[items.KeyFields[0]].Name
		}
	}
	return "FIELD"
}
