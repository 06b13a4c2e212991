package apptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/replication/memshard"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// maxJournalBytes bounds the memory of a test.
const maxJournalBytes = 1 << 30

var sharedKinds = sync.OnceValue(kinds.All)

// catalog has no trainer, so that learnt models stay untrained. Its kinds of actors are new, because they count calls.
func catalog(output func(actor, text string)) (*grains.Catalog, error) {
	kinds := slices.Clone(sharedKinds())
	for _, own := range actorkind.Kinds(output) {
		kinds[slices.IndexFunc(kinds, func(k *grains.Definition) bool { return k.Name == own.Name })] = own
	}
	all, err := grains.NewCatalog(kinds...)
	if err != nil {
		return nil, err
	}
	return all.Without(func(kind string) bool { return kind == app.LearnerKind }), nil
}

// node runs one test.
type node struct {
	*apps.Services
	shard *memshard.Shard
	name  string
	app   *registry.App
	// imported has the imported models by name.
	imported map[string]*treesv1.Ensemble
	// rows has the row of each event with an id, for the response to its retry.
	rows map[eventID]plan.Row
	// labelled has the events that can get labels. Their number names a ranking that has no id.
	labelled map[eventID]bool
	// fired has the last event of each type from timers or actors that no step has checked yet.
	fired map[string]response
	// reminders is how many had fired when the timer worker last ran.
	reminders uint64
	expiry    expiry
	scripts   scriptLog
	outboxes  outboxes
	// calls has the calls that were not answered at once. answered has those whose responses have yet to be compared.
	calls, answered []*call
}

type eventID struct{ owner, event, id string }

// start returns a node with an empty app. The caller closes its shard.
func start(ctx context.Context, file *appv1.Spec, models map[string]*treesv1.Ensemble) (*node, error) {
	n := &node{name: file.App, imported: map[string]*treesv1.Ensemble{}, rows: map[eventID]plan.Row{},
		labelled: map[eventID]bool{}, fired: map[string]response{}}
	kinds, err := catalog(n.scripts.print)
	if err != nil {
		return nil, err
	}
	n.shard, err = memshard.Open(memshard.Config{Catalog: kinds, Start: time.UnixMicro(1), MaxBytes: maxJournalBytes,
		Observe: n.observe})
	if err != nil {
		return nil, err
	}
	n.Services = apps.New(kinds, n.shard, &n.shard.Clock)
	n.Registry.Now = n.shard.Now
	n.Timers.Ingest, n.Timers.Grace, n.Timers.CallDelay = n, 0, 0
	n.Outbox.Ingest = n
	n.Rankings.NewID = func() string { return fmt.Sprint("generated-", len(n.labelled)) }
	err = n.apply(ctx, proto.CloneOf(file), models)
	if err != nil {
		return nil, errors.Join(err, n.shard.Close())
	}
	return n, nil
}

func (n *node) observe(r *entry.Record) {
	n.expiry.observe(r)
	n.scripts.observe(r)
	n.outboxes.observe(r)
}

func (n *node) apply(ctx context.Context, file *appv1.Spec, models map[string]*treesv1.Ensemble) error {
	for _, m := range file.Models {
		m.Pin = 0 // an empty app has no training
		if m.Label == "" {
			n.imported[m.Name] = models[m.Digest]
			m.Digest += "-" + m.Name // two models of one file can be given different scores
		}
	}
	_, err := n.Registry.Apply(ctx, &registry.File{Spec: file, Salt: plan.ExampleSalt}, false, "")
	if err != nil {
		return err
	}
	n.app, err = n.Registry.LoadFresh(ctx, n.name)
	if err != nil {
		return err
	}
	n.expiry = newExpiry(n.app)
	for _, m := range file.Models {
		err := n.setModels(ctx, m, nil)
		if err != nil {
			return err
		}
	}
	return nil
}
