package plan

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// shownSuffix is the length of what the id of a shown item adds to that of its list.
const shownSuffix = 1 + 16

// ItemHash stands for an item's key in labels. It is never 0.
func ItemHash(key string) uint64 { return max(1, xxhash.Sum64String(key)) }

func shownID(list string, item uint64) string {
	return list + "/" + hex.EncodeToString(binary.BigEndian.AppendUint64(nil, item))
}

// CaseOf returns the key of the case that has the event with an id. For a shown item, it also returns the item's hash.
func (e *Event) CaseOf(id string) (key string, item uint64) {
	if e.ShownBy == "" || len(id) < shownSuffix {
		return CaseKey(e.app, e.Name, id), 0
	}
	list := id[:len(id)-shownSuffix]
	item, _ = strconv.ParseUint(id[len(list)+1:], 16, 64) // shownID has made it
	return CaseKey(e.app, e.ShownBy, list), item
}

// ShownIndex returns the index of an item in a list, or -1.
func ShownIndex(ranking *appv1.Ranking, item uint64) int {
	return slices.IndexFunc(ranking.GetItems(), func(i *appv1.RankedItem) bool { return ItemHash(i.Key) == item })
}

// Shown returns the event of the item with an index in the list of a ranked event. Cases send it in marks, so its
// bytes must not change.
func Shown(e *pb.Event, index int) *pb.Event {
	ranking := e.Ranked.Ranking
	item := ranking.Items[index]
	// Encoding cannot fail, because scores are finite.
	values, _ := json.Marshal([]any{item.Key, int(ranking.Offset) + index + 1, item.SourceScore, item.Source,
		shownID(ranking.Id, ItemHash(item.Key)), ranking.Id, ranking.Variant, item.Score, item.Explored})
	// The member comes last, so that it wins over one that the caller has sent.
	object := strings.TrimSpace(e.Json[:strings.LastIndexByte(e.Json, '}')])
	if object != "{" {
		object += ","
	}
	return &pb.Event{Type: spec.ShownEvent(e.Type), Json: object + `"` + spec.ShownMember + `":` + string(values) + "}"}
}

// ShownJudgment returns the journaled values of a shown item. Its decision has only the id and the version.
func ShownJudgment(r *pb.Ranked, index int) *pb.Judgment {
	id := shownID(r.Ranking.Id, ItemHash(r.Ranking.Items[index].Key))
	return &pb.Judgment{Decision: &appv1.Decision{Id: id, Version: r.Ranking.Version},
		Values: slices.Concat(r.Values, r.ItemValues[index])}
}

// samples reports whether a feature of either version counts a type of event.
func (a *App) samples(event string) bool {
	for _, e := range [...]*Event{a.Active.Event(event), a.Pending.Event(event)} {
		if e != nil && slices.ContainsFunc(e.Targets, func(t *Target) bool { return len(t.sources) > 0 }) {
			return true
		}
	}
	return false
}

// SamplesFit reports whether what a ranked event sends to its entities has at most a size. It makes the samples only if
// they could exceed it.
func (a *App) SamplesFit(event *pb.Event, arrived int64, bytes int) bool {
	const overhead = 32 // of a sample or a delivery
	perItem, shown := 0, spec.ShownEvent(event.Type)
	for _, e := range [...]*Event{a.Active.Event(shown), a.Pending.Event(shown)} {
		for i := 0; e != nil && i < len(e.Targets); i++ {
			if n := len(e.Targets[i].sources); n > 0 {
				perItem += grains.MaxKeyBytes + n*(aggregate.MaxTextBytes+overhead)
			}
		}
	}
	if perItem*len(event.Ranked.Ranking.Items) <= bytes {
		return true
	}
	stored := a.Read(event, arrived)
	for _, d := range stored.Deliveries(0) {
		bytes -= len(d.Key) + len(d.Update.Samples) + overhead
	}
	return bytes >= 0
}

// expected returns the labels of a list's items that were added after an apply time, label by label.
func (r *Ranker) expected(ranking *appv1.Ranking, after int64) (all []*pb.Expected) {
	for _, label := range r.Shown.Labels {
		for _, item := range ranking.Items {
			if label.Since > after {
				all = append(all, &pb.Expected{Label: label.Id, Since: label.Since, Rebuilt: label.Rebuilt,
					Item: ItemHash(item.Key)})
			}
		}
	}
	return all
}
