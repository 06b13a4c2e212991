package integration

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/people"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// town runs every template, with people who each live the same life in all of them.
type town struct {
	*cluster
	// apps has the name of each template's app.
	apps map[string]string
}

// newTownCluster keeps the segments local if it gets no directory for the archive.
func newTownCluster(t *testing.T, nodes int, archive string) *cluster {
	c := newStoppedCluster(t, nodes, func(o *node.ProcessOptions) { o.Connectors = people.Bank{} })
	c.archive = archive
	c.startAll()
	return c
}

func newTown(c *cluster) town {
	w := town{c, map[string]string{}}
	for i, template := range slices.Sorted(maps.Keys(people.Lives)) {
		w.persist(func(ctx context.Context) (err error) {
			w.apps[template], err = people.Apply(ctx, c.Conn, template, string(rune('a'+i)))
			return err
		})
	}
	return w
}

// persist repeats a call through failovers and splits. It may run on any goroutine.
func (w town) persist(call func(context.Context) error) {
	ctx, cancel := context.WithTimeout(w.T.Context(), 3*testkit.Timeout)
	defer cancel()
	err := call(ctx)
	for status.Code(err) == codes.Unavailable || status.Code(err) == codes.ResourceExhausted {
		err = call(ctx)
	}
	if err != nil {
		w.T.Error(err)
	}
}

func (w town) live(who string) {
	var apps sync.WaitGroup
	for template, life := range people.Lives {
		apps.Go(func() {
			for step := range life.Steps {
				w.persist(func(ctx context.Context) error { return life.Step(ctx, w.Conn, w.apps[template], who, step) })
			}
		})
	}
	apps.Wait()
	testkit.Eventually(w.T, "no actor waits", func() bool {
		order, err := appv1.NewActorServiceClient(w.Conn).GetActor(w.T.Context(),
			&appv1.GetActorRequest{App: w.apps["checkout"], Actor: "order", Key: who + "-1"})
		return err == nil && strings.Contains(order.String(), "undone")
	})
}

func (w town) erase(who string) {
	for template, life := range people.Lives {
		w.persist(func(ctx context.Context) error { return life.Erase(ctx, w.Conn, w.apps[template], who) })
	}
}

// describe lists the events and features of some people, and the counts of the keys that they share with all others.
func (w town) describe(names []string) (lines []string) {
	for _, template := range slices.Sorted(maps.Keys(w.apps)) {
		a, err := w.Services().Registry.Read(w.T.Context(), w.apps[template])
		w.Must(err)
		keys := map[string]bool{}
		for _, event := range a.Active.Events {
			if event.ShownBy != "" || event.Implicit {
				continue
			}
			for _, json := range w.storedJSON(w.apps[template] + "_" + event.Name) {
				if !slices.ContainsFunc(names, func(who string) bool { return strings.Contains(json, who) }) {
					continue
				}
				lines = append(lines, template+" "+event.Name+" "+json)
				for _, key := range event.AppendGrainKeys(nil, event.Read(json)) {
					keys[key] = key != ""
				}
			}
		}
		for key, isValid := range keys {
			if entity, written := a.NameOf(key); isValid {
				lines = append(lines, w.features(a.Active.Entity(entity), w.apps[template], written, names)...)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func (w town) storedJSON(table string) (all []string) {
	w.persist(func(ctx context.Context) error {
		res, err := sqlv1.NewSQLServiceClient(w.Conn).Query(ctx, &sqlv1.QueryRequest{Sql: "SELECT _json FROM " + table})
		all = nil
		for _, row := range res.GetRows() {
			all = append(all, row.Values[0].GetText())
		}
		return err
	})
	return all
}

// features leaves out those that depend on the clock or on decisions, which a failover may degrade. A shared key also
// forgets the values of erased events.
func (w town) features(entity *plan.Entity, app, key string, names []string) (lines []string) {
	var res *appv1.GetFeaturesResponse
	w.persist(func(ctx context.Context) (err error) {
		res, err = w.Apps().GetFeatures(ctx, &appv1.GetFeaturesRequest{App: app, Entity: entity.Name, Keys: []string{key}})
		return err
	})
	isPersonal := slices.ContainsFunc(names, func(who string) bool { return strings.Contains(key, who) })
	for i, f := range entity.Features {
		switch name := f.Aggregate.String(); {
		case strings.Contains(name, "SINCE") || strings.Contains(name, "TOGETHER") || f.Outcomes != nil || f.Rule != "":
		case f.Label != "" && !isPersonal: // a stopped event joins the series of a label later
		case isPersonal || !strings.Contains("AGGREGATE_FIRST AGGREGATE_LAST AGGREGATE_TOP", name):
			lines = append(lines, fmt.Sprintln(app, entity.Name, key, f.Name, plan.FromProto(res.Rows[0].Values[i])))
		}
	}
	return lines
}

func (w town) expectModel(model []string, names []string) {
	w.T.Helper()
	testkit.SucceedsSoon(w.T, func() error {
		got := w.describe(names)
		missing := slices.DeleteFunc(slices.Clone(model), func(line string) bool { return slices.Contains(got, line) })
		if !slices.Equal(got, model) {
			extra := slices.DeleteFunc(got, func(line string) bool { return slices.Contains(model, line) })
			return fmt.Errorf("got\n%s\ninstead of\n%s", strings.Join(extra, "\n"), strings.Join(missing, "\n"))
		}
		return nil
	})
}

// expectNoTrace stops the cluster, and decodes all files of its directories and its archive.
func (w town) expectNoTrace(erased, kept []string) {
	w.T.Helper()
	w.compact()
	w.stopAndVerify()
	dirs := slices.DeleteFunc(slices.Concat(w.dirs, []string{w.archive}), func(dir string) bool { return dir == "" })
	var found []string
	for _, dir := range dirs {
		for _, who := range erased {
			if left := w.Find(dir, who); len(left) > 0 {
				w.T.Errorf("%s remains in %q", who, left)
			}
		}
		found = append(found, w.Find(dir, kept[0])...)
	}
	for _, extension := range []string{".sst", ".seg", ".col"} {
		if !strings.Contains(fmt.Sprint(found), extension+" decoded") {
			w.T.Errorf("no %s file has another person: %q", extension, found)
		}
	}
}

// The model is a node that gets the same lives without any fault or erasure.
func TestErasingPeopleLeavesNoMarker(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(), 0))
	var names []string
	for range 8 {
		names = append(names, fmt.Sprintf("person%08x", random.Uint32()))
	}
	order := random.Perm(5) // among those who live before the erasures
	erased := []string{names[order[0]], names[order[1]], names[order[2]]}
	kept := slices.DeleteFunc(slices.Clone(names), func(who string) bool { return slices.Contains(erased, who) })

	var model []string
	t.Run("model", func(t *testing.T) {
		w := newTown(newTownCluster(t, 1, ""))
		for _, who := range names {
			w.live(who)
		}
		model = w.describe(kept)
	})

	w := newTown(newTownCluster(t, 3, []string{"", t.TempDir()}[random.IntN(2)]))
	for i, who := range names[:5] {
		w.live(who)
		if i == 2 {
			w.compact() // the others stay in the log
		}
	}
	backups := testclient.NewRepository(t)
	var load sync.WaitGroup
	for _, who := range erased[:2] {
		load.Go(func() { w.erase(who) })
	}
	for i, who := range names[5:] {
		w.live(who)
		if i == 0 {
			w.Split(1 + uint64(random.IntN(2)))
			continue
		}
		victim := 1 + random.IntN(2) // the first node has the connection
		w.kill(victim)
		w.start(victim)
		w.awaitReplicated()
	}
	load.Wait()
	before := w.BackUp(backups)
	w.erase(erased[2])
	w.BackUp(backups)
	w.expectModel(model, kept)
	w.expectNoTrace(erased, kept)

	t.Run("restored", func(t *testing.T) {
		restored := town{newTownCluster(t, 1, ""), w.apps}
		restored.dirs[0] = w.Restore(backups, backup.RestoreOptions{Backup: before.ID})
		restored.restartAfter(0)
		testkit.Eventually(t, "the erasures are repeated", func() bool {
			left, err := restored.Services().Erase.Unfinished(t.Context())
			return err == nil && len(left) == 0
		})
		restored.expectModel(model, kept)
		restored.expectNoTrace(erased, kept)
	})
}
