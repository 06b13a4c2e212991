package app

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxCheckedItems is the number of keys that fit in one read of features.
const maxCheckedItems = 1000

// warnOfUnknownItems covers a mistyped key of a ranked item. The key is valid, because a later feed may bring it.
func warnOfUnknownItems(ctx context.Context, a *cli.App, conn grpc.ClientConnInterface, s *appv1.Spec,
	change *appv1.ChangeListsRequest,
) {
	if !slices.ContainsFunc(s.GetRank(), func(r *appv1.RankSpec) bool { return r.Each == change.Name }) {
		return
	}
	unknown := unknownItems(ctx, conn, s, change.Name, change.Keys)
	hint := "a block hides only the " + change.Name + " with exactly that key, unless the ranking has \"product\""
	hasProduct := func(r *appv1.RankSpec) bool { return r.Each == change.Name && r.Product != "" }
	if i := slices.IndexFunc(s.Rank, hasProduct); i >= 0 {
		unknown = withoutProducts(ctx, conn, s, s.Rank[i], unknown)
		hint = "a block needs the exact key of one " + change.Name + ", or a value of " + s.Rank[i].Product
	}
	warnOfItems(a, unknown, hint)
}

// warnOfUnknownPins is [warnOfUnknownItems] for the new rows of a list that a ranking pins.
func (l *namedList) warnOfUnknownPins(ctx context.Context, rows []*appv1.ListRow) {
	if len(rows) == 0 {
		return
	}
	status, err := fetch(ctx, l.conn, l.app)
	if err != nil { // the change has succeeded
		return
	}
	s := Newest(status).GetSpec()
	i := slices.IndexFunc(s.GetRank(), func(r *appv1.RankSpec) bool { return spec.PinList(s, r).GetName() == l.name })
	if i < 0 {
		return
	}
	var keys []string
	for _, row := range rows {
		keys = append(keys, strings.TrimSpace(row.Key))
	}
	item := s.Rank[i].Each
	warnOfItems(l.App, unknownItems(ctx, l.conn, s, item, keys), "a pin needs the exact key of one "+item)
}

func warnOfItems(a *cli.App, unknown []string, hint string) {
	if len(unknown) > 0 {
		fmt.Fprintf(a.Err, "warning: the catalogue has no values for %s, such as %q; %s\n", cli.Plural(len(unknown), "key"),
			unknown[0], hint)
	}
}

// unknownItems returns those of the first keys that an entity's catalogue lacks, or none if it cannot read one.
func unknownItems(ctx context.Context, conn grpc.ClientConnInterface, s *appv1.Spec, entity string, keys []string,
) (unknown []string) {
	req := &appv1.GetFeaturesRequest{App: s.App, Entity: entity, Keys: keys[:min(len(keys), maxCheckedItems)]}
	for _, f := range spec.Find(s.Entities, entity).GetFeatures() {
		if f.Whole {
			req.Features = append(req.Features, f.Name)
		}
	}
	if len(req.Features) == 0 {
		return nil
	}
	res, _ := appv1.NewAppServiceClient(conn).GetFeatures(ctx, req)
	hasValue := func(v *appv1.Value) bool {
		list := v.GetListValue()
		return v.GetKind() != nil && (list == nil || len(list.Values) > 0)
	}
	for i, row := range res.GetRows() {
		if !slices.ContainsFunc(row.Values, hasValue) {
			unknown = append(unknown, req.Keys[i])
		}
	}
	return unknown
}

// maxSearchedItems keeps the search for a product within seconds.
const maxSearchedItems = 100_000

// withoutProducts returns the keys that are the product of no item. It returns none if it cannot read all items.
func withoutProducts(ctx context.Context, conn grpc.ClientConnInterface, s *appv1.Spec, r *appv1.RankSpec,
	keys []string,
) []string {
	product := spec.Find(spec.EntityOf(s, r.Each).Features, strings.TrimPrefix(r.Product, r.Each+"."))
	list := &appv1.ListItemsRequest{App: s.App, Event: product.Event}
	for searched := 0; searched < maxSearchedItems && len(keys) > 0; searched += maxCheckedItems {
		page, err := appv1.NewCatalogServiceClient(conn).ListItems(ctx, list)
		if err != nil {
			return nil
		}
		req := &appv1.GetFeaturesRequest{App: s.App, Entity: r.Each, Features: []string{product.Name}}
		found, err := readValues(ctx, conn, req, page.Items)
		if err != nil {
			return nil
		}
		keys = slices.DeleteFunc(keys, func(key string) bool { return found[key] })
		if page.NextPageToken == "" {
			return keys
		}
		list.PageToken = page.NextPageToken
	}
	return nil
}

// readValues returns the values or elements that some items have in one feature.
func readValues(ctx context.Context, conn grpc.ClientConnInterface, req *appv1.GetFeaturesRequest,
	items []*appv1.CatalogItem,
) (map[string]bool, error) {
	found := map[string]bool{}
	if len(items) == 0 {
		return found, nil
	}
	for _, item := range items {
		req.Keys = append(req.Keys, item.Key)
	}
	res, err := appv1.NewAppServiceClient(conn).GetFeatures(ctx, req)
	for _, row := range res.GetRows() {
		values := row.Values
		if list := values[0].GetListValue(); list != nil {
			values = list.Values
		}
		for _, v := range values {
			found[fmt.Sprint(plan.FromProto(v))] = true
		}
	}
	return found, err
}
