package apptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (n *node) send(ctx context.Context, event *plan.Event, json string) (response, error) {
	r, err := n.preview(ctx, event, json)
	if err != nil {
		return response{}, err
	}
	res, err := n.Ingest.Send(ctx,
		&appv1.SendEventsRequest{App: n.name, Event: event.Name, Events: []string{json}, WaitAll: true})
	if err != nil {
		return response{}, err
	}
	id := event.ID(r.row)
	if len(res.Conflicts) > 0 {
		return response{}, errConflict(id)
	}
	n.remember(event, id, &r, len(res.Duplicates) > 0)
	if len(res.Decisions) > 0 {
		r.setDecision(res.Decisions[0])
	}
	return r, nil
}

func (n *node) rank(ctx context.Context, event *plan.Event, json string) (response, error) {
	r, err := n.preview(ctx, event, json)
	if err != nil {
		return response{}, err
	}
	res, err := n.Rankings.Rank(ctx, &appv1.RankRequest{App: n.name, Event: event.Name, Json: json})
	if err != nil && answer.Of(err).Reason == answer.IDConflict {
		err = errConflict(event.ID(r.row))
	}
	if err != nil {
		return response{}, err
	}
	r.ranking = res.Ranking
	n.remember(event, res.Ranking.Id, &r, res.Duplicate)
	return r, n.Barrier.FlushCombiners(ctx, n.name)
}

// preview returns the fields of an event that is about to be stored. Unless a decision will have them, it also reads
// the features.
func (n *node) preview(ctx context.Context, event *plan.Event, json string) (response, error) {
	fields := event.DefaultTime(event.Read(json), n.shard.Now().UnixMicro())
	if event.Decider != nil {
		return response{columns: event.Columns, row: event.Widen(fields)}, nil
	}
	row, _, _, err := n.Reads.Row(ctx, n.app, event, fields)
	return response{columns: event.Columns, row: row.Values}, err
}

// remember notes a stored event. It gives a retry the row of the first attempt.
func (n *node) remember(event *plan.Event, id string, r *response, isRetry bool) {
	if id == "" {
		return
	}
	key := eventID{event.OwnerKey(r.row, 0), event.Name, id}
	if isRetry && n.rows[key] != nil {
		r.row = slices.Clone(n.rows[key])
	} else {
		n.rows[key] = slices.Clone(r.row)
	}
	if len(event.Labels) > 0 || event.Ranker != nil {
		n.labelled[eventID{event: event.Name, id: id}] = true
	}
}

func (r *response) setDecision(d *appv1.Decision) {
	r.decision = d
	for i, name := range d.Features {
		r.row[spec.Index(r.columns, name)] = plan.FromProto(d.Row.Values[i])
	}
}

func (n *node) get(ctx context.Context, step *spec.Step) (r response, _ error) {
	res, err := n.Reads.Features(ctx, &appv1.GetFeaturesRequest{App: n.name, Entity: step.Name, Keys: []string{step.Key}})
	if err != nil {
		return r, err
	}
	for i, name := range res.Features {
		r.columns = append(r.columns, plan.Column{Name: name})
		r.row = append(r.row, plan.FromProto(res.Rows[0].Values[i]))
	}
	return r, nil
}

// replaceList adds the first row beforehand, because an upload is refused if a new key resembles a failed download.
func (n *node) replaceList(ctx context.Context, step *spec.Step) error {
	if len(step.Entries) > 0 { // the upload reports a bad row
		_, _ = n.Lists.Edit(ctx, &appv1.EditListRequest{App: n.name, List: step.Name, Add: step.Entries[:1]})
	}
	_, err := n.Lists.Replace(ctx, &appv1.ReplaceListRequest{App: n.name, List: step.Name, Rows: step.Entries})
	return err
}

func (n *node) changeLists(ctx context.Context, step *spec.Step, action appv1.ListAction) error {
	_, err := n.Lists.Change(ctx,
		&appv1.ChangeListsRequest{App: n.name, Name: step.Name, Keys: []string{step.Key}, Action: action})
	return err
}

func errConflict(id string) error {
	return answer.Outcome(actors.Conflict, fmt.Sprintf("conflict: an earlier event has the id %q and other values", id))
}

// refusalIn returns why a step's input was refused, without the names of the request's fields. It returns nil for an
// error that is not the input's fault.
func refusalIn(err error) error {
	refusal := answer.Of(err)
	switch {
	case refusal.Code == codes.AlreadyExists, refusal.Reason == answer.Rejected:
		return refusal
	case len(refusal.Violations) == 0:
		return nil
	}
	v, row := refusal.Violations[0], 0
	if _, member, ok := strings.Cut(v.Field, "."); ok {
		return errors.New(member + ": " + v.Description)
	}
	if _, err := fmt.Sscanf(v.Field, "rows[%d]", &row); err == nil {
		return &plan.RowError{Index: row, Err: errors.New(v.Description)}
	}
	return errors.New(v.Description)
}
