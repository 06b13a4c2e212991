package grain

import (
	"cmp"
	"context"
	"encoding/binary"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/render"
	"github.com/granary-dev/granary/grains"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// ListReminders is GrainService.ListReminders: of one grain from its shard, of a kind from all.
func (s *Service) ListReminders(ctx context.Context, req *v1.ListRemindersRequest) (*v1.ListRemindersResponse, error) {
	kind, refusal := s.Intake.Kind("kind", req.GetKind())
	if refusal != nil {
		return nil, refusal
	}
	if refusal := api.CheckPrefix("prefix", req.GetPrefix()); refusal != nil {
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
	scope := want.Kind + "\x00" + want.Prefix + "\x00" + want.Key
	page, err := api.OpenPage(req, api.ReminderToken, scope, func(cursor []byte) bool {
		n, err := binary.Decode(cursor, binary.BigEndian, &want.AfterID)
		return err == nil && api.KeyCursor(&want.AfterKey)(cursor[n:])
	})
	if err != nil {
		return nil, err
	}
	want.Limit = page.Limit
	found, more, err := s.pendingReminders(ctx, want)
	if err != nil {
		return nil, err
	}
	out := &v1.ListRemindersResponse{}
	size := 0
	for i := range found {
		p := &found[i]
		r := &v1.Reminder{Grain: kind.Name + "/" + p.Key, Id: p.ID, Due: render.Time(p.Due),
			Every: render.Interval(p.Every), Type: p.Event,
			Payload: render.PayloadJSON(kind, p.Event, p.Payload)}
		n := r.SizeVT()
		if i > 0 && size+n > api.MaxPageBytes {
			more = true
			break
		}
		if n > api.MaxPageBytes {
			r.Payload = nil // the history of the grain has it
		}
		size += n
		out.Reminders = append(out.Reminders, r)
	}
	if n := len(out.Reminders); more && n > 0 {
		out.NextPageToken = page.Token(append(binary.BigEndian.AppendUint64(nil, found[n-1].ID), found[n-1].Key...))
	}
	return out, nil
}

// pendingReminders asks the shards that have some, at once, and merges what they answer.
func (s *Service) pendingReminders(
	ctx context.Context, want actors.Reminders,
) (found []actors.PendingReminder, more bool, err error) {
	table := s.Shards.Table()
	if want.Bytes = api.MaxPageBytes; want.Key == "" {
		want.Bytes /= table.Len()
	}
	owner := table.Shard("", want.Kind, want.Key)
	read := func(shard uint64) *actors.Read {
		if want.Key != "" && shard != owner {
			return nil
		}
		return &actors.Read{Reminders: new(want)}
	}
	return api.Merge(s.Shards.Scatter(ctx, table, read), want.Limit,
		func(r *actors.Read) ([]actors.PendingReminder, bool) { return r.Reminders.Pending, r.Reminders.More },
		func(a, b *actors.PendingReminder) int {
			return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.ID, b.ID))
		})
}
