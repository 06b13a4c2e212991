package showcase

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// The first visits give the model the 30 clicks and 200 ignored items that it needs.
	firstRounds, visitsPerRound = 4, 25
	listLength                  = 4
)

type product struct {
	name, category string
	price          int
}

var products = []product{
	{"tent", "camping", 240}, {"stove", "camping", 60}, {"lantern", "camping", 25}, {"kayak", "camping", 900},
	{"hammock", "camping", 45}, {"jacket", "camping", 80}, {"backpack", "camping", 130}, {"compass", "camping", 15},
	{"boots", "camping", 160}, {"flask", "camping", 20},
	{"pan", "kitchen", 40}, {"knife", "kitchen", 70}, {"kettle", "kitchen", 35}, {"whisk", "kitchen", 8},
	{"blender", "kitchen", 120}, {"mixer", "kitchen", 380}, {"grater", "kitchen", 12}, {"toaster", "kitchen", 55},
	{"scales", "kitchen", 25}, {"casserole", "kitchen", 190},
}

// store generates the events of the store example.
type store struct {
	app
	random *rand.Rand
	visits int
}

func newStore(a app) *store { return &store{app: a, random: rand.New(rand.NewPCG(2, 2))} }

func (s *store) load(ctx context.Context) error {
	err := s.apply(ctx, "store")
	if err != nil {
		return err
	}
	catalog := batch{name: "catalog"}
	for _, p := range products {
		catalog.events = append(catalog.events, event{"item": p.name, "category": p.category, "price": p.price, "stock": 50})
	}
	_, err = s.send(ctx, catalog)
	if err != nil {
		return err
	}
	err = s.awaitIndex(ctx)
	if err != nil {
		return err
	}
	for range firstRounds {
		err = s.visit(ctx, visitsPerRound)
		if err != nil {
			return err
		}
	}
	return s.awaitModel(ctx)
}

// awaitIndex builds the index of current items with previews, so that the experiment's first lists are not degraded.
func (s *store) awaitIndex(ctx context.Context) error {
	req := &appv1.PreviewEventRequest{App: s.name, Event: "home", Json: `{"visitor":"v1"}`}
	for {
		res, err := call(ctx, s.service.PreviewEvent, req)
		if err != nil || len(res.Ranking.GetUnavailable()) == 0 {
			return err
		}
		retry.Sleep(ctx, pollEvery)
	}
}

// visit lets n visitors view two products of one category, get a list and react to it.
func (s *store) visit(ctx context.Context, n int) error {
	views, requests := batch{name: "view"}, make([]event, n)
	for i := range requests {
		s.visits++
		visitor := fmt.Sprint("v", s.visits)
		half := len(products) / 2
		shelf := products[s.random.IntN(2)*half:][:half]
		for _, p := range s.random.Perm(half)[:2] {
			views.events = append(views.events, event{"visitor": visitor, "item": shelf[p].name})
		}
		requests[i] = event{"id": fmt.Sprint("list-", s.visits), "visitor": visitor, "category": shelf[0].category,
			"limit": listLength}
	}
	_, err := s.send(ctx, views)
	if err != nil {
		return err
	}
	lists, err := s.rank(ctx, requests)
	if err != nil {
		return err
	}
	_, err = s.send(ctx, s.reactions(requests, lists)...)
	return err
}

func (s *store) rank(ctx context.Context, requests []event) ([]*appv1.Ranking, error) {
	lists := make([]*appv1.Ranking, len(requests))
	var group errgroup.Group
	for i, request := range requests {
		group.Go(func() error {
			res, err := call(ctx, s.service.Rank, &appv1.RankRequest{App: s.name, Event: "home", Json: request.String()})
			lists[i] = res.GetRanking()
			return err
		})
	}
	return lists, group.Wait()
}

// reactions prefer cheap products, which only the learnt variant can find out. An ignored item gets a false label, so
// that the model need not wait half an hour for it to mature.
func (s *store) reactions(requests []event, lists []*appv1.Ranking) []batch {
	clicks, ignored, orders := batch{name: "click"}, batch{name: "clicked_label"}, batch{name: "order"}
	for i, list := range lists {
		for position, item := range list.GetItems() {
			known := slices.IndexFunc(products, func(p product) bool { return p.name == item.Key })
			if known < 0 { // the user has added it
				continue
			}
			price := products[known].price
			chance := 25 / float64(30+price) / (1 + 0.2*float64(position))
			if s.random.Float64() >= chance {
				ignored.events = append(ignored.events, event{"id": list.Id, "item": item.Key, "value": false})
				continue
			}
			clicks.events = append(clicks.events, event{"list": list.Id, "visitor": requests[i]["visitor"], "item": item.Key})
			if s.random.IntN(3) == 0 {
				orders.events = append(orders.events, event{"list": list.Id, "visitor": requests[i]["visitor"],
					"user": fmt.Sprint("user-", requests[i]["visitor"]), "id": list.Id + "-" + item.Key,
					"items": []string{item.Key}, "cents": 100 * price, "currency": "EUR"})
			}
		}
	}
	return []batch{clicks, ignored, orders}
}
