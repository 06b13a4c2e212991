package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Complete says that the files of an event with replaces have the whole catalogue, so other items are removed.
type Complete struct {
	// Started is when the caller began to read the files. An item with a later row stays.
	Started time.Time
}

// IncompleteError says why an import has removed no items, or changed nothing.
type IncompleteError struct{ Problem, Remedy string }

func (e *IncompleteError) Error() string { return e.Problem }

// removal finds and removes the items that a complete catalogue lacks.
type removal struct {
	Options
	service    appv1.CatalogServiceClient
	app, event string
	// parts has the files of the catalogue. The first one reports the removals.
	parts []*part
	// keys joins the files with the cluster. A record is a key, and then its item if it is the cluster's.
	keys extsort.Sorter
	// cutoff is the start of the import by the cluster's clock, in Unix microseconds.
	cutoff int64
	// listed counts the cluster's items, missing those to remove, and keyless the rows without a key.
	listed, missing, keyless int
	// These count only the items that have a row.
	listedRows, missingRows int
	// onlyListing leaves out the rows that delist their item.
	onlyListing bool
}

// plan runs before any row is sent, so that a wrong file changes nothing.
func (r *removal) plan(ctx context.Context, own Import, parts []*part) error {
	err := r.selectParts(parts)
	if err != nil {
		return err
	}
	err = r.join(ctx)
	if err != nil {
		return err
	}
	if own.Summary != nil {
		r.cutoff = min(r.cutoff, own.Summary.StartedAtMicros)
	}
	err = r.visitMissing(func(items []*appv1.CatalogItem) error {
		r.missing += len(items)
		r.missingRows += countRows(items)
		return ctx.Err()
	})
	return cmp.Or(err, r.checkTruncation())
}

func (r *removal) selectParts(parts []*part) error {
	for _, p := range parts {
		switch {
		case !p.event.Replaces:
			continue
		case r.event != "" && r.event != p.event.Name:
			return &IncompleteError{"--complete takes one catalogue",
				fmt.Sprintf("import %s and %s separately", r.event, p.event.Name)}
		case !p.snapshot:
			return &IncompleteError{p.fileName() + " has event ids, so an item that is listed again would be a duplicate",
				"remove id from the event " + p.event.Name + ", or its column from the file"}
		case p.Summary.Table.IsRejects():
			return &IncompleteError{p.fileName() + " has only rejected rows; nothing was changed",
				"import it without --complete"}
		case p.Summary.Len == 0:
			return &IncompleteError{p.fileName() + " has no rows; nothing was changed", "export the catalogue again"}
		}
		r.app, r.event = p.app.Name, p.event.Name
		r.parts = append(r.parts, p)
	}
	if r.parts == nil {
		return &IncompleteError{"--complete needs an event whose rows are whole records",
			"add replaces: true to the catalogue's event in the app file"}
	}
	return nil
}

// join fills keys.
func (r *removal) join(ctx context.Context) error {
	entity, err := r.addListed(ctx)
	for i := 0; err == nil && i < len(r.parts); i++ {
		err = r.addFile(ctx, r.parts[i], entity)
	}
	return err
}

func (r *removal) addListed(ctx context.Context) (entity string, _ error) {
	req := &appv1.ListItemsRequest{App: r.app, Event: r.event}
	for more := true; more; more = req.PageToken != "" {
		r.Progress("reading the catalogue", r.listed, 0)
		elapsed := time.Since(r.Complete.Started)
		page, err := callWithRetries(ctx, r.RetryFor, r.service.ListItems, req)
		if err != nil {
			return "", err
		}
		r.cutoff = cmp.Or(r.cutoff, page.ReadTime.AsTime().Add(-elapsed).UnixMicro())
		for _, item := range page.Items {
			err = r.keys.Add(record().Text(item.Key).Int(item.RowTime.AsTime().UnixMicro()).Bool(item.NoRow))
			if err != nil {
				return "", err
			}
		}
		r.listed += len(page.Items)
		r.listedRows += countRows(page.Items)
		entity, req.PageToken = page.Entity, page.NextPageToken
	}
	return entity, nil
}

func (r *removal) addFile(ctx context.Context, p *part, entity string) error {
	target := p.event.Target(entity)
	if target == nil {
		return errors.New("the app has changed during the import")
	}
	for it, err := range p.items {
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return err
		}
		if it.label != "" {
			continue
		}
		row := p.event.Read(it.json)
		key := appplan.ItemKey(target, row)
		if key == "" {
			r.keyless++
		}
		if r.onlyListing && p.event.Delists(row) {
			continue
		}
		err = r.keys.Add(record().Text(key))
		if err != nil {
			return err
		}
	}
	return nil
}

// visitMissing passes the items to remove in batches.
func (r *removal) visitMissing(visit func([]*appv1.CatalogItem) error) error {
	var items []*appv1.CatalogItem
	var inFile string
	for data, err := range r.keys.All() {
		if err != nil {
			return err
		}
		rest := extsort.Record(data)
		key := rest.NextText()
		if len(rest) == 0 { // it sorts before the cluster's record of the key
			inFile = key
			continue
		}
		rowTime := rest.NextInt()
		if key == inFile || rowTime >= r.cutoff {
			continue
		}
		items = append(items, &appv1.CatalogItem{Key: key, RowTime: timestamppb.New(time.UnixMicro(rowTime)),
			NoRow: rest.NextBool()})
		if len(items) == requestEvents {
			err = visit(items)
			items = nil
		}
		if err != nil {
			return err
		}
	}
	if items == nil {
		return nil
	}
	return visit(items)
}

func countRows(items []*appv1.CatalogItem) (n int) {
	for _, item := range items {
		if !item.NoRow {
			n++
		}
	}
	return n
}

func (r *removal) checkTruncation() error {
	missing, listed := r.missing, r.listed
	if r.listedRows > 0 { // old views may name any number of products that are long gone
		missing, listed = r.missingRows, r.listedRows
	}
	lacks := fmt.Sprintf("lacks %d of the %d items; nothing was changed", missing, listed)
	cut := slices.IndexFunc(r.parts, func(p *part) bool { return p.Summary.Table.Unterminated })
	switch {
	case r.Shrink || missing == 0:
	case 2*missing > listed:
		return &IncompleteError{r.parts[0].fileName() + " " + lacks, "check the file; if it is complete, pass --shrink"}
	case cut >= 0:
		return &IncompleteError{r.parts[cut].fileName() + " ends in the middle of a line and " + lacks,
			"check the file; if it is complete, end it with a line break or pass --shrink"}
	}
	return nil
}

// checkRows must follow the sending of the rows. A row that was lost may be that of a missing item.
func (r *removal) checkRows() error {
	lost := r.keyless
	for _, p := range r.parts {
		lost += p.Summary.Bad + p.report.Refused
	}
	if lost == 0 || r.missing == 0 {
		return nil
	}
	return &IncompleteError{fmt.Sprintf("no items were removed, because of rows that are invalid or lack the key: %d",
		lost), "correct or delete those rows, and import the whole file again"}
}

func (r *removal) run(ctx context.Context, importID string) error {
	report := &r.parts[0].report
	if r.DryRun {
		report.Removed, report.HiddenKeys = r.missingRows, r.missing-r.missingRows
		return nil
	}
	return r.visitMissing(func(items []*appv1.CatalogItem) error {
		r.Progress("removing", report.delistings(), r.missing)
		byNoRow := map[bool][]*appv1.CatalogItem{}
		for _, item := range items {
			byNoRow[item.NoRow] = append(byNoRow[item.NoRow], item)
		}
		err := r.remove(ctx, importID, byNoRow[false], &report.Removed)
		if err != nil {
			return err
		}
		return r.remove(ctx, importID, byNoRow[true], &report.HiddenKeys)
	})
}

func (r *removal) remove(ctx context.Context, importID string, items []*appv1.CatalogItem, count *int) error {
	if len(items) == 0 {
		return nil
	}
	req := &appv1.RemoveItemsRequest{App: r.app, Event: r.event, Items: items, ImportId: importID}
	res, err := callWithRetries(ctx, r.RetryFor, r.service.RemoveItems, req)
	*count += int(res.GetRemoved())
	return err
}

// countStillDelisted must follow the sending of the rows. A row may be older than its item's delisting, or not meet the
// where of the feature that records it.
func (r *removal) countStillDelisted(ctx context.Context) error {
	event := r.parts[0].event
	items, delisting := event.Subject()
	if items == nil || event.EventSpec.Time == "" && items.Features[delisting].Where == "" {
		return nil
	}
	after := &removal{Options: r.Options, service: r.service, app: r.app, event: r.event, parts: r.parts,
		onlyListing: true}
	defer after.keys.Close()
	err := after.join(ctx)
	if err != nil {
		return err
	}
	var inFile string
	for data, err := range after.keys.All() {
		if err != nil {
			return err
		}
		rest := extsort.Record(data)
		switch key := rest.NextText(); {
		case len(rest) == 0 && key != inFile:
			inFile = key
			r.parts[0].report.StillDelisted++
		case len(rest) > 0 && key == inFile:
			r.parts[0].report.StillDelisted--
		}
	}
	return nil
}
