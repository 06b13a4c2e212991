package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func itemsOf(list *appv1.Ranking) (items []int) {
	for _, shown := range list.Items {
		item, _ := strconv.Atoi(shown.Key) // the workload's keys are numbers
		items = append(items, item)
	}
	return items
}

// qualifies reports whether some, and whether all, of the states that a request may have read pass its filters.
func (r *rankWorkload) qualifies(req *listRequest, item int) (some, all bool) {
	all = true
	for _, row := range r.rows[item] {
		if row.replaced >= req.started-rankStale {
			passes := row.stock > 0 && row.category == req.category && item != req.page
			some, all = some || passes, all && passes
		}
	}
	return some, all
}

func (r *rankWorkload) checkList(req *listRequest) error {
	items, parents := itemsOf(req.list), map[int]bool{}
	for _, item := range slices.Concat(req.earlier, items) {
		if parents[parentOf(item)] {
			return fmt.Errorf("the list %v after %v repeats the parent of item %d", items, req.earlier, item)
		}
		parents[parentOf(item)] = true
	}
	for _, item := range items {
		if some, _ := r.qualifies(req, item); !some {
			return fmt.Errorf("the list %v has the filtered item %d", items, item)
		}
	}
	switch {
	case len(req.list.Unavailable) > 0:
		r.world.count("degraded list")
	case len(items) == rankLimit:
		r.world.count("full list")
	default:
		r.world.count("short list")
		for item := range rankItems {
			if _, all := r.qualifies(req, item); all && !parents[parentOf(item)] {
				return fmt.Errorf("the list %v after %v is short, although item %d qualifies", items, req.earlier, item)
			}
		}
	}
	return nil
}

// storedLists returns the journaled lists by id.
func (r *rankWorkload) storedLists() (map[string]*appv1.Ranking, error) {
	lists := map[string]*appv1.Ranking{}
	for _, record := range r.world.journal.records {
		if record.Type == entry.DeadLetter && slices.Contains(kinds.Owned(), record.Kind) {
			return nil, fmt.Errorf("%s has a dead letter: %s", record.grain(), record.Reason)
		} else if record.Type != entry.Input || record.Event != app.EventType {
			continue
		}
		e := &pb.Event{}
		if err := e.UnmarshalVT(record.Payload); err != nil {
			return nil, err
		}
		list := e.Ranked.GetRanking()
		if list == nil || e.Mark != nil {
			continue
		} else if lists[list.Id] != nil {
			return nil, fmt.Errorf("list %s is stored twice", list.Id)
		}
		lists[list.Id] = list
	}
	return lists, nil
}

// listCounts has figures such as "clicks of item 3".
type listCounts map[string]int64

// countLists compares the responses with the journal, and counts the stored lists, answered or not.
func (r *rankWorkload) countLists() (listCounts, error) {
	lists, err := r.storedLists()
	if err != nil {
		return nil, err
	}
	counts, variants := listCounts{}, map[int]string{}
	for id, req := range r.requests {
		stored := lists[strconv.Itoa(id)]
		if req.list != nil {
			returned := proto.CloneOf(req.list)
			returned.NextPageToken = ""
			if !proto.Equal(returned, stored) {
				return nil, fmt.Errorf("list %d was returned as %v, and stored as %v", id, returned, stored)
			}
		} else if stored == nil {
			continue
		}
		if variants[req.visitor] == "" {
			variants[req.visitor] = stored.Variant
			counts["visitors of "+stored.Variant]++
		} else if variants[req.visitor] != stored.Variant {
			return nil, fmt.Errorf("visitor %d is in two variants", req.visitor)
		}
		counts.add(stored, req.clicked)
	}
	return counts, nil
}

func (c listCounts) add(list *appv1.Ranking, clicked string) {
	c["lists of "+list.Variant]++
	c["degraded lists of "+list.Variant] += int64(min(1, len(list.Unavailable)))
	for _, item := range list.Items {
		c["impressions of "+list.Variant]++
		c["impressions of item "+item.Key]++
	}
	if clicked != "" {
		c["clicks of "+list.Variant]++
		c["cents of "+list.Variant] += clickCents
		c["clicks of item "+clicked]++
	}
}

// readCounts returns what the experiment and the items' features have counted.
func readCounts(h *appHost) (listCounts, error) {
	stats, err := h.service.Monitor.Stats(h.ctx, &appv1.GetAppStatsRequest{App: appName})
	if err != nil {
		return nil, err
	} else if len(stats.Unavailable) > 0 {
		return nil, answer.Outcome(actors.Unavailable, stats.Unavailable[0])
	}
	counts := listCounts{}
	for _, experiment := range stats.Experiments {
		for _, v := range experiment.Variants {
			counts["lists of "+v.Name] = v.Lists
			counts["degraded lists of "+v.Name] = v.Degraded
			counts["impressions of "+v.Name] = v.Items
			counts["clicks of "+v.Name] = v.Rates[0].Positives
			counts["cents of "+v.Name] = int64(v.Rates[0].Amount.GetSum())
			counts["visitors of "+v.Name] = v.GetUnits()
		}
	}
	req := &appv1.GetFeaturesRequest{App: appName, Entity: "item", Features: []string{"clicks", "home_impressions"}}
	for item := range rankItems {
		req.Keys = append(req.Keys, strconv.Itoa(item))
	}
	features, err := h.service.Reads.Features(h.ctx, req)
	for i, row := range features.GetRows() {
		counts["clicks of item "+req.Keys[i]] = row.Values[0].GetIntValue()
		counts["impressions of item "+req.Keys[i]] = row.Values[1].GetIntValue()
	}
	return counts, err
}

func (r *rankWorkload) checkCounts(h *appHost) error {
	want, err := r.countLists()
	if err != nil {
		return err
	}
	got, err := readCounts(h)
	if err != nil {
		return err
	}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
		if got[name] != want[name] {
			return fmt.Errorf("the app has counted %d %s, want %d", got[name], name, want[name])
		}
	}
	return nil
}

// verify checks the counts once nothing is on its way, and then that lists are no longer degraded.
func (r *rankWorkload) verify() bool {
	if !r.world.o.Ranking {
		return true
	}
	r.spawn(func() {
		r.retry("final counts", r.checkCounts)
		for recovered := false; !recovered; r.sleep(time.Second) {
			req := &listRequest{}
			r.rank(req)
			recovered = req.list != nil && len(req.list.Unavailable) == 0
		}
	})
	return r.join("lists or their counts are still degraded") && r.world.settle()
}
