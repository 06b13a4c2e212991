package registry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/retry"
)

// Decisions are made by the shards' leaders, from their nodes' copies of an app and its lists. A node that cannot reach
// those grains keeps its last copies, so a change is acknowledged only once every leader has confirmed it.

const (
	copyTask = "granary.app/copy"
	// confirmTime lets the leaders move away from a bad link, and ends before a client's default timeout.
	confirmTime = 8 * time.Second
	askTimeout  = time.Second
	copyPoll    = 50 * time.Millisecond
)

// ConfirmCopiesWith makes changes wait for the other members. Call it before the registry is used.
func (r *Registry) ConfirmCopiesWith(tasks shardcall.Tasks) {
	r.tasks = tasks
	tasks.HandleTask(copyTask, func(ctx context.Context, request []byte, _ func([]byte) error) error {
		var grain grains.Ref
		var changed int64
		_, err := fmt.Sscan(string(request), &grain.Kind, &grain.Key, &changed)
		if err != nil {
			return err
		}
		return r.awaitCopy(ctx, grain, changed)
	})
}

// awaitCopy returns once this node's copy has a change from a journal time. A node without room for a copy reads the
// grain for each decision, so it only has to reach it.
func (r *Registry) awaitCopy(ctx context.Context, grain grains.Ref, changed int64) error {
	for r.LastCopy != nil {
		state, revision := r.LastCopy(grain)
		if revision.Time >= changed || state == nil && revision == (actors.Revision{}) && r.reaches(ctx, grain) {
			break
		}
		if !retry.Sleep(ctx, copyPoll) {
			return ctx.Err()
		}
	}
	return nil
}

func (r *Registry) reaches(ctx context.Context, grain grains.Ref) bool {
	_, err := r.Grains.StartGet(ctx, grain.String())()
	return err == nil
}

// ConfirmCopies returns once every node that leads a shard has the current state of a grain that all nodes keep.
func (r *Registry) ConfirmCopies(ctx context.Context, grain grains.Ref) error {
	if r.tasks == nil {
		return nil
	}
	get, err := r.Grains.StartGet(ctx, grain.String())()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	for {
		lacking := r.lackingNodes(ctx, grain, get.Time)
		if len(lacking) == 0 {
			return nil
		}
		if !retry.Sleep(ctx, copyPoll) {
			return answer.Outcome(actors.Unavailable, fmt.Sprintf("the change is stored, but %s may still decide without "+
				"it; check granary status, and repeat the command", strings.Join(lacking, " and ")))
		}
	}
}

// lackingNodes returns the names of the nodes that do not confirm a change in time.
func (r *Registry) lackingNodes(ctx context.Context, grain grains.Ref, changed int64) []string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	lacking := map[string]bool{}
	ask := func(name string, confirm func() error) {
		wg.Go(func() {
			err := confirm()
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				lacking[name] = true
			}
		})
	}
	ask("this node", func() error { return r.awaitCopy(ctx, grain, changed) })
	request := fmt.Appendln(nil, grain.Kind, grain.Key, changed)
	for node, name := range r.tasks.OtherLeaders() {
		ask(name, func() error { return r.tasks.RunTask(ctx, node, copyTask, request, func([]byte) error { return nil }) })
	}
	wg.Wait()
	return slices.Sorted(maps.Keys(lacking))
}
