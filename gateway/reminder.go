package gateway

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// listReminders is GrainService.ListReminders: of one grain from its shard, of a kind from all.
func (g *Gateway) listReminders(ctx context.Context, req *granaryv1.ListRemindersRequest) (*granaryv1.ListRemindersResponse, error) {
	kind, refusal := g.intake.Kind("kind", req.GetKind())
	if refusal != nil {
		return nil, refusal
	}
	if refusal := validPrefix("prefix", req.GetPrefix()); refusal != nil {
		return nil, refusal
	}
	if key := req.GetKey(); key != "" {
		if err := grains.CheckKey(key); err != nil {
			return nil, answer.Invalid(answer.InvalidGrain, "key", "%v", err)
		}
		if req.GetPrefix() != "" {
			return nil, answer.Invalid(answer.InvalidPrefix, "prefix", "cannot be combined with key")
		}
	}
	want := actors.Reminders{Kind: kind.Name, Prefix: req.GetPrefix(), Key: req.GetKey()}
	page, err := openPage(req, reminderToken, want.Kind+"\x00"+want.Prefix+"\x00"+want.Key, func(cursor []byte) bool {
		n, err := binary.Decode(cursor, binary.BigEndian, &want.AfterID)
		return err == nil && keyCursor(&want.AfterKey)(cursor[n:])
	})
	if err != nil {
		return nil, err
	}
	want.Limit = page.limit
	found, more, err := g.pendingReminders(ctx, want)
	if err != nil {
		return nil, err
	}
	out := &granaryv1.ListRemindersResponse{}
	size := 0
	for i := range found {
		p := &found[i]
		r := &granaryv1.Reminder{Grain: kind.Name + "/" + p.Key, Id: p.ID, Due: moment(p.Due), Every: apart(p.Every), Type: p.Event,
			Payload: g.payloadJSON(kind, p.Event, p.Payload)}
		n := r.SizeVT()
		if i > 0 && size+n > maxPageBytes {
			more = true
			break
		}
		if n > maxPageBytes {
			r.Payload = nil // the history of the grain has it
		}
		size += n
		out.Reminders = append(out.Reminders, r)
	}
	if n := len(out.Reminders); more && n > 0 {
		out.NextPageToken = page.token(append(binary.BigEndian.AppendUint64(nil, found[n-1].ID), found[n-1].Key...))
	}
	return out, nil
}

// pendingReminders asks the shards that have some, at once, and merges what they answer.
func (g *Gateway) pendingReminders(ctx context.Context, want actors.Reminders) (found []actors.PendingReminder, more bool, err error) {
	table := g.router.Table()
	if want.Bytes = maxPageBytes; want.Key == "" {
		want.Bytes /= table.Len()
	}
	owner := table.Shard("", want.Kind, want.Key)
	read := func(shard uint64) *actors.Read {
		if want.Key != "" && shard != owner {
			return nil
		}
		return &actors.Read{Reminders: new(want)}
	}
	var lists []*actors.Reminders
	for r, err := range g.shards.Scatter(ctx, table, read) {
		if err != nil {
			return nil, false, err
		}
		lists = append(lists, r.Reminders)
	}
	found, more = mergeReminders(lists, want.Limit)
	return found, more, nil
}

// mergeReminders returns the first n of the reminders that shards answered, and whether there are more. What lies behind
// the end of an answer that was cut is not known, so nothing behind it is taken.
func mergeReminders(lists []*actors.Reminders, n int) (merged []actors.PendingReminder, more bool) {
	order := func(a, b actors.PendingReminder) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.ID, b.ID))
	}
	var end *actors.PendingReminder // the first end of an answer that was cut
	for _, l := range lists {
		merged = append(merged, l.Pending...)
		if l.More {
			more = true
			if last := &l.Pending[len(l.Pending)-1]; end == nil || order(*last, *end) < 0 {
				end = last
			}
		}
	}
	slices.SortFunc(merged, order)
	if end != nil {
		i, _ := slices.BinarySearchFunc(merged, *end, order)
		merged = merged[:i+1]
	}
	return merged[:min(n, len(merged))], more || len(merged) > n
}
