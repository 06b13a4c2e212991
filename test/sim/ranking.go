package sim

import (
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// The catalogue is small, so that many lists need every item that qualifies.
	rankItems, rankCategories, rankVisitors, rankLimit = 24, 2, 12, 4

	clickCents = 7

	rankStale = time.Second
	rankApp   = `
app: sim
edition: 2
events:
  catalog:
    fields: {id: string, at: time, item: string, parent: string, category: string, stock: int}
    id: id
    time: at
    replaces: true
  home: {fields: {id: string, visitor: string, category: string, page: string}, id: id}
  click: {fields: {list: string, item: string, cents: int}}
entities:
  visitor: {key: visitor, features: {lists: {count: home}}}
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      parent: {last: catalog.parent}
      category: {last: catalog.category}
      clicks: {count: clicked}
labels: {clicked: {of: home, by: click.list, item: click.item, amount: click.cents, otherwise: false, after: 1d}}
rank:
  home:
    each: item
    from: [{current: item.clicks, match: {item.category: category}}]
    exclude: page
    where: has(item.stock) && item.stock > 0
    at_most: {item.parent: 1}
    score: {control: source.score, stocked: item.stock}
    split: visitor
    explore: 0.1
    candidates: 4
    stale: 1s`
)

// rankWorkload asks for lists while their catalogue changes.
type rankWorkload struct {
	appClients
	// rows has the history of each item.
	rows     [rankItems][]*catalogRow
	requests []*listRequest // by id
}

// catalogRow may be an item's state from when it is sent until its successor is acknowledged.
type catalogRow struct {
	category, stock int
	replaced        time.Duration
}

type listRequest struct {
	visitor, category, page int
	// earlier has the items of the pages that token continues.
	earlier []int
	token   string

	started time.Duration
	// list is the first that a node returned, and clicked the key of one of its items, or "".
	list    *appv1.Ranking
	clicked string
}

func parentOf(item int) int { return item / 2 }

func (w *world) startRanking() *rankWorkload {
	r := &rankWorkload{appClients: appClients{coroutines{world: w}, map[*node]*appHost{}}}
	if w.o.Ranking {
		r.spawn(r.run)
	}
	return r
}

func (r *rankWorkload) run() {
	w := r.world
	r.applySource("the ranking", rankApp)
	for item := range rankItems {
		r.rows[item] = []*catalogRow{{replaced: math.MaxInt64}} // not in the catalogue yet
		r.spawn(func() { r.updateItem(item) })
	}
	for w.now < w.o.Virtual {
		r.spawn(r.visit)
		r.sleep(200 * time.Millisecond)
	}
}

// send waits for all, because a leader that cannot read the app stores an event first and applies it later.
func (r *rankWorkload) send(event, json string) {
	req := &appv1.SendEventsRequest{App: appName, Event: event, Events: []string{json}, WaitAll: true}
	r.retry(event+" "+json, func(h *appHost) error {
		_, err := h.service.Ingest.Send(h.ctx, req)
		return err
	})
}

// updateItem is an item's only writer. Half of its stock-outs leave the field out, which must clear the feature.
func (r *rankWorkload) updateItem(item int) {
	w := r.world
	for n := 1; w.now < w.o.Virtual; n++ {
		row := &catalogRow{w.rnd.IntN(rankCategories), w.rnd.IntN(3), math.MaxInt64}
		r.rows[item] = append(r.rows[item], row)
		stock := fmt.Sprint(`,"stock":`, row.stock)
		if row.stock == 0 && w.chance(0.5) {
			stock = ""
		}
		r.send("catalog", fmt.Sprintf(`{"id":"%d/%d","at":%d,"item":%d,"parent":%d,"category":%d%s}`,
			item, n, n, item, parentOf(item), row.category, stock))
		r.rows[item][n-1].replaced = w.now
		next := min(w.o.Virtual, w.now+w.between(0, 10*time.Second))
		r.await(func() bool { return w.now >= next })
	}
}

func (r *rankWorkload) visit() {
	w := r.world
	next := listRequest{visitor: w.rnd.IntN(rankVisitors), category: w.rnd.IntN(rankCategories),
		page: w.rnd.IntN(rankItems)}
	for {
		req := next
		r.rank(&req)
		if items := req.list.GetItems(); len(items) > 0 && w.chance(0.3) {
			w.count("click")
			req.clicked = items[w.rnd.IntN(len(items))].Key
			r.send("click", fmt.Sprintf(`{"list":%q,"item":%q,"cents":%d}`, req.list.Id, req.clicked, clickCents))
		}
		if req.list.GetNextPageToken() == "" || w.chance(0.4) {
			return
		}
		w.count("next page")
		next.earlier, next.token = slices.Concat(req.earlier, itemsOf(req.list)), req.list.NextPageToken
	}
}

// rank gives up after a few attempts, and repeats some that have succeeded.
func (r *rankWorkload) rank(req *listRequest) {
	w := r.world
	json := fmt.Sprintf(`{"id":%d,"visitor":%d,"category":%d,"page":%d,"limit":%d,"pageToken":%q}`,
		len(r.requests), req.visitor, req.category, req.page, rankLimit, req.token)
	req.started = w.now
	r.requests = append(r.requests, req)
	attempt := func(h *appHost) error {
		res, err := h.service.Rankings.Rank(h.ctx, &appv1.RankRequest{App: appName, Event: "home", Json: json})
		switch {
		case err != nil:
			return err
		case req.list == nil:
			req.list = res.Ranking
			return r.checkList(req)
		case !res.Duplicate || !proto.Equal(res.Ranking, req.list):
			return fmt.Errorf("it got %v, and on a retry %v", req.list, res)
		}
		w.count("repeated list")
		return nil
	}
	for range 1 + w.rnd.IntN(4) {
		answered := r.call("rank "+json, attempt)
		if answered && w.chance(0.7) {
			return
		}
		r.sleep(2 * time.Second)
	}
}

func (r *rankWorkload) drain() bool {
	return !r.world.o.Ranking || r.join("a ranking or a catalogue update has not ended")
}
