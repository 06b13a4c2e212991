package ingest

import (
	"context"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Start implements [Request].
func (b *Batch) Start(ctx context.Context, router routing.Router, bulk bool) {
	b.connect(ctx, router, bulk)
	if b.mayBePostponed() {
		b.startAttempt(ctx)
		return
	}
	b.running = b.indexes()
	b.startCommits(ctx, b.events)
}

// connect precedes the first commit.
func (b *Batch) connect(ctx context.Context, router routing.Router, bulk bool) {
	b.caller = shardcall.Caller{Router: router, Clock: b.service.Grains.Clock}
	b.options = shardcall.CommitOptions{Replies: b.request.GetWaitAll() || b.routed.Decider != nil,
		Started: bulk || len(b.events) > registry.MaxEvents}
	b.started = b.service.Apps.Now().UnixMicro()
	b.err = b.routeRetries(ctx)
	if b.err == nil {
		b.err = b.noteImport(ctx)
	}
}

func (b *Batch) indexes() []int {
	all := make([]int, len(b.events))
	for i := range all {
		all[i] = i
	}
	return all
}

// startCommits commits costly events in small parts, one after another, so that other apps get their turns in between.
func (b *Batch) startCommits(ctx context.Context, all []actors.Event) {
	b.replayForLateEvents(ctx, all)
	size := b.commitSize()
	for events := range slices.Chunk(all, size) {
		if size < registry.MaxEvents && len(b.commits) > 0 {
			b.awaitCommit(ctx)
			b.options.Started = true
		}
		if b.err != nil {
			return
		}
		b.commits = append(b.commits, b.caller.StartCommit(ctx, events, b.options))
	}
}

func (b *Batch) commitSize() int {
	return int(min(registry.MaxEvents, max(1, maxCommitSteps/(1+b.steps))))
}

// AwaitOwners implements [Request].
func (b *Batch) AwaitOwners(ctx context.Context) {
	b.awaitCommit(ctx)
	b.finishAttempts(ctx)
	b.attempts = nil
}

func (b *Batch) awaitCommit(ctx context.Context) {
	for ; len(b.commits) > 0 && b.err == nil; b.commits = b.commits[1:] {
		var results []actors.Result
		results, b.err = b.commits[0].Wait(ctx)
		b.record(results)
	}
}

func (b *Batch) record(results []actors.Result) {
	if len(results) == len(b.events) { // most batches need one commit, and so no copy
		b.results = results
		return
	}
	if b.results == nil {
		b.results = make([]actors.Result, len(b.events))
	}
	for _, r := range results {
		b.results[b.running[b.finished]] = r
		b.finished++
	}
}

// outcome waits for the last commits, and counts the results.
func (b *Batch) outcome(ctx context.Context) (*appv1.SendEventsResponse, error) {
	b.AwaitOwners(ctx)
	if b.err == nil {
		b.err = b.resolveRetries(ctx)
	}
	if b.err == nil {
		b.err = b.notePastEvents(ctx)
	}
	if b.err == nil {
		b.err = b.noteImport(ctx)
	}
	if b.err != nil {
		return nil, b.err
	}
	b.noteUnstarted(ctx)
	for i := range b.sent {
		b.sent[i].Stored = b.results[i].Position
	}
	res := &appv1.SendEventsResponse{Undoable: b.header.ImportID != "", Warnings: b.warnings}
	for i, r := range b.results {
		switch {
		case r.Outcome == actors.Conflict:
			res.Conflicts = append(res.Conflicts, uint32(i))
		case r.Outcome != actors.Folded:
			return nil, answer.Outcome(r.Outcome, r.Reason).In(fmt.Sprintf("events[%d]: ", i))
		case r.Duplicate:
			res.Duplicates = append(res.Duplicates, uint32(i))
		default:
			res.Accepted++
			b.faults.Decided(r.Reply, b.loaded.Active.Number)
		}
	}
	b.service.Apps.Count(b.app, registry.Accepted, int(res.Accepted))
	b.service.Apps.Count(b.app, registry.Duplicate, len(res.Duplicates))
	b.service.Apps.Count(b.app, registry.Conflict, len(res.Conflicts))
	return res, nil
}

// Wait implements [Request].
func (b *Batch) Wait(ctx context.Context) (*appv1.SendEventsResponse, error) {
	return b.respond(ctx, b.awaitEntities)
}

// respond calls await with the running events if the request has wait_all.
func (b *Batch) respond(ctx context.Context, await func(context.Context, []int) error,
) (*appv1.SendEventsResponse, error) {
	res, err := b.outcome(ctx)
	if err == nil && b.request.WaitAll {
		err = await(ctx, b.running)
	}
	if err == nil {
		res.StoredLabels, err = b.storedLabels()
	}
	switch {
	case err != nil, b.routed.Decider == nil:
	case !b.request.OmitDecisions:
		res.Decisions, err = b.decisions(ctx)
	case b.request.WaitAll:
		res.Incomplete, err = b.incomplete(ctx)
	}
	return res, err
}
