package apptest

import (
	"cmp"
	"strconv"

	"github.com/granary-dev/granary/internal/apps/itemindex"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func (m *memory) rank(event *plan.Event, json string) response {
	return m.store(event, json, func(e *pb.Event, stored *plan.Stored) response {
		request, fault := ranking.ReadRequest(event.Ranker, json, m.Now)
		if fault != nil {
			return response{refusal: fault}
		}
		request.ID = cmp.Or(request.ID, "generated-"+strconv.Itoa(len(m.cases)))
		e.Ranked = request.Rank(rankStore{m, stored.Time})
		r := m.decide(stored, nil)
		r.ranking = e.Ranked.Ranking
		return r
	})
}

// rankStore is a [ranking.Store] whose windows end at an event time.
type rankStore struct {
	*memory
	at int64
}

func (s rankStore) Read(v *plan.View, keys []string) func() []*ranking.Copy {
	var copies []*ranking.Copy
	for _, key := range keys {
		c, _ := eval.DecodeCopy(v, eval.AppendFeatures(nil, s.State(key), v.Features, s.at, eval.Live))
		copies = append(copies, c)
	}
	return func() []*ranking.Copy { return copies }
}

// Current builds the index for each read, because a test has few items.
func (s rankStore) Current(q ranking.ItemQuery) ranking.Items {
	index, err := itemindex.New(q.Index.Definition, s.at)
	if err != nil {
		return ranking.Items{Degraded: true}
	}
	for _, key := range s.Keys(index.Prefix()) {
		index.Set(s.Now, key, s.State(key))
	}
	head := index.Head(q)
	return ranking.Items{Keys: head.Keys, More: head.More}
}

func (s rankStore) Model(m *plan.Model) (*pb.Model, bool) { return s.trained(m, nil), false }

func (s rankStore) Lists() (*plan.Lists, bool) { return s.lists.Fresh(), false }
