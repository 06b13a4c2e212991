package ranking

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/warning"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const experimentSource = `
app: store
edition: 2
events:
  catalog: {fields: {item: string, cents: double, price: {type: double, value: cents / 100.0}, stock: int, tag: string}}
  view: {fields: {visitor: string, item: string}}
  click: {fields: {list: string, item: string}}
  order: {fields: {list: string, cents: int}}
  home: {fields: {id: string, visitor: string, browser: string}, id: id}
lists:
  banned: {type: string}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}, visits: {count: home}}}
  item:
    key: item
    features:
      price: {last: catalog.price}
      stock: {last: catalog.stock}
      tag: {last: catalog.tag}
      views: {count: view, over: 1d}
      also: {together: view.item, by: visitor}
derive:
  margin: item.price * 0.2
  boost: margin + 1.0
  unused: item.price * 3.0
labels:
  clicked: {of: home, by: click.list, item: click.item, otherwise: false, after: 30m}
  ordered: {of: home, by: order.list}
models:
  ctr: {learn: clicked, inputs: [position, item.views]}
  spare: {learn: clicked}
rank:
  home:
    each: item
    from: [request, {item.also: visitor.seen}]
    where: item.stock > 0 && item != "unused" && !(item in lists.banned)
    at_most: {item.tag: 2}
    score: {control: boost, spare: ctr}
    split: browser
`

func editedExperiment(t *testing.T, from, to string) *appv1.Spec {
	t.Helper()
	s, err := spec.Parse(strings.Replace(experimentSource, from, to, 1))
	if err != nil || !strings.Contains(experimentSource, from) {
		t.Fatalf("replacing %q with %q: %v", from, to, err)
	}
	return s
}

func TestOnlyEditsOfListsStartAnExperiment(t *testing.T) {
	released := editedExperiment(t, "", "")
	for _, c := range []struct{ from, to, named string }{
		{"* 0.2", "* 0.3", "margin"},
		{"/ 100.0", "/ 10.0", "price in catalog"},
		{"cents: double", "cents: {type: double, from: net}", "cents in catalog"},
		{"browser: string", "browser: {type: string, from: cookie}", "browser"},
		{"view: {fields: {visitor: string", "view: {fields: {visitor: {type: string, from: user}", "visitor in view"},
		{"catalog: {", "catalog: {replaces: true, ", "event catalog"},
		{"  view:", "  feed: {fields: {item: string}, replaces: true}\n  view:", "replace item"},
		{"over: 1d", "over: 2d", "item.views"},
		{"n: 8", "n: 4", "visitor.seen"},
		{"last: catalog.tag", "first: catalog.tag", "item.tag"},
		{"key: visitor,", "key: visitor, ttl: 90d,", "entity visitor"},
		{"banned: {", "banned: {ignore_case: true, ", "lists.banned"},
		{"after: 30m", "after: 1h", "label clicked"},
		{"ctr: {", "ctr: {pin: 3, ", "ctr"},
		{"[request, ", "[", "rank home"},
		{"stock > 0", "stock > 1", "rank home"},
		{"item.tag: 2", "item.tag: 1", "rank home"},
		{"split:", "exclude: visitor.seen\n    split:", "rank home"},
		{"split:", "explore: 0.1\n    split:", "rank home"},
		{"split:", "shares: {spare: 0.1}\n    split:", "rank home"},

		{"* 0.2", "*   0.2 # a comment", ""},
		{"* 3.0", "* 4.0", ""},
		{"count: home", "count: view", ""},
		{"tag: string", "tag: string, weight: int", ""},
		{"browser: string", "browser: string, width: int", ""},
		{"  view:", "  like: {fields: {item: string}}\n  view:", ""},
		{"by: order.list", "by: order.list, amount: order.cents", ""},
		{"spare: {", "spare: {pin: 3, ", ""},
	} {
		for _, before := range []*appv1.Spec{released, plan.WithExperiments(&pb.App{}, released)} {
			app := &pb.App{Active: &pb.Version{Spec: before}, Revision: 1}
			after := plan.WithExperiments(app, editedExperiment(t, c.from, c.to))
			restarts := rankerOf(t, before).ExperimentID != rankerOf(t, after).ExperimentID
			said := strings.Join(warning.OfExperiments(before, after), "\n")
			if restarts != (c.named != "") || restarts != (said != "") || !strings.Contains(said, c.named) {
				t.Errorf("%q: restarts is %v, with the warning %q", c.to, restarts, said)
			}
		}
	}
}

func TestExperimentsAcrossVersions(t *testing.T) {
	original, edited := editedExperiment(t, "", ""), editedExperiment(t, "over: 1d", "over: 2d")
	first := &pb.Version{Spec: plan.WithExperiments(&pb.App{}, original)}
	second := &pb.Version{Spec: plan.WithExperiments(&pb.App{Active: first, Revision: 1}, edited)}
	continues := func(app *pb.App, s *appv1.Spec, v *pb.Version) bool {
		return plan.WithExperiments(app, s).Rank[0].Experiment == v.Spec.Rank[0].Experiment
	}
	backfilling := &pb.App{Active: first, Pending: second, Revision: 2}
	if !continues(backfilling, edited, second) || !continues(backfilling, original, first) {
		t.Error("repeating or canceling a pending edit starts an experiment")
	}
	if continues(&pb.App{Active: second, Revision: 3}, original, first) {
		t.Error("a reverted edit resumes an ended experiment")
	}
}

func rankerOf(t *testing.T, s *appv1.Spec) *plan.Ranker {
	a, err := plan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	return a.Active.Event("home").Ranker
}

func assignBrowsers(t *testing.T, s *appv1.Spec) (all []*pb.Assignment) {
	r := rankerOf(t, s)
	for i := range 5000 {
		req, _ := ReadRequest(r, fmt.Sprintf(`{"id":"r","visitor":"v","browser":"%d"}`, i), 0)
		assignment, _ := req.assign()
		all = append(all, assignment)
	}
	return all
}

func TestReleasedFilesKeepTheirAssignments(t *testing.T) {
	id := xxhash.Sum64String(`home browser control "boost" spare "ctr"`)
	for i, a := range assignBrowsers(t, editedExperiment(t, "", "")) {
		hash := xxhash.Sum64String(fmt.Sprint("split store/home/", i))
		if a.Experiment != id || a.Group != uint32(hash%128) || a.Variant != uint32(hash/128%2) || a.Share != 0 {
			t.Fatalf("browser %d: got %v", i, a)
		}
	}
}

func TestSharesDivideTheUnits(t *testing.T) {
	const three = "other: boost, spare: ctr}\n    shares: "
	small := assignBrowsers(t, editedExperiment(t, "spare: ctr}", three+"{spare: 0.1}"))
	larger := assignBrowsers(t, editedExperiment(t, "spare: ctr}", three+"{spare: 0.2}"))
	var shares [3]float64
	for i, a := range small {
		shares[a.Variant] += 1 / float64(len(small))
		if a.Variant == 2 && larger[i].Variant != 2 {
			t.Fatalf("browser %d left the variant that grew", i)
		}
	}
	for i, want := range []float64{0.45, 0.45, 0.1} {
		if math.Abs(shares[i]-want) > 0.02 {
			t.Errorf("variant %d has the share %.3f, want %v", i, shares[i], want)
		}
	}
}

func TestOnlyUnitsOfAShrinkingVariantMove(t *testing.T) {
	const three = "{a: ctr, b: ctr, c: ctr}"
	app, shareOf := &pb.App{}, func(r *appv1.RankSpec, name string) float64 {
		if i := spec.Index(r.Variants, name); i >= 0 {
			return spec.ShareOf(r.Variants, i)
		}
		return 0
	}
	var before []*pb.Assignment
	for _, keys := range []string{
		three,
		three + "\n    shares: {b: 0.333334, a: 0.1}",
		three + "\n    shares: {b: 0.333334, a: 0.1}\n    candidates: 5",
		three + "\n    shares: {a: 0, b: 0.333334}",
		three + "\n    shares: {a: 0.5, b: 0.333334}",
		"{d: ctr, c: ctr, a: ctr}\n    shares: {a: 0.5, d: 0.1}",
		"{d: ctr, a: ctr}\n    shares: {d: 0, a: 1}",
		three,
	} {
		s := plan.WithAllocations(app, editedExperiment(t, "{control: boost, spare: ctr}", keys))
		next, after := s.Rank[0], assignBrowsers(t, s)
		shares := make([]float64, len(next.Variants))
		for i, a := range after {
			shares[a.Variant] += 1 / float64(len(after))
			if before == nil {
				continue
			}
			old := app.Active.Spec.Rank[0]
			from, to := old.Variants[before[i].Variant].Name, next.Variants[a.Variant].Name
			if from != to && (shareOf(next, from) >= shareOf(old, from) || shareOf(next, to) < shareOf(old, to)+0.001) {
				t.Fatalf("%s: browser %d moved from %s to %s", keys, i, from, to)
			}
		}
		for i, got := range shares {
			if want := spec.ShareOf(next.Variants, i); math.Abs(got-want) > 0.02 || want == 0 && got > 0 {
				t.Errorf("%s: variant %d has the share %.3f, want %v", keys, i, got, want)
			}
		}
		app.Active, before = &pb.Version{Spec: s}, after
	}
}

func TestReleasedSharesKeepTheirAssignments(t *testing.T) {
	for i, a := range assignBrowsers(t, editedExperiment(t, "split:", "shares: {control: 0.3}\n    split:")) {
		position := float64(xxhash.Sum64String(fmt.Sprint("split store/home/", i))>>40) / (1 << 24)
		if (a.Variant == 0) != (position < 0.3) {
			t.Fatalf("browser %d: got %v", i, a)
		}
	}
}

func TestExperimentKeysAreChecked(t *testing.T) {
	const score, by = "{control: boost, spare: ctr}", "by: order.list"
	for _, c := range [][3]string{
		{score, "boost\n    shares: {control: 0.5}", "needs several variants"},
		{score, score + "\n    shares: {sprae: 0.1}", "spare"},
		{score, score + "\n    shares: {spare: 10}", "from 0 to 1"},
		{score, score + "\n    shares: {spare: 0.0001}", "0, or at least 0.001"},
		{score, score + "\n    pin: banned", "pin needs lists.NAME"},
		{score, score + "\n    pin: lists.banned", "and their positions"},
		{score, score + "\n    shares: {control: 0.5, spare: 0.1}", "add up to 0.6"},
		{score, "{a: ctr, b: ctr, c: ctr}\n    shares: {a: 0.5, b: 0.5}", "for each other variant"},
		{by, by + ", amount: cents", "one field of an event of by"},
		{by, by + ", amount: catalog.cents", "one field of an event of by"},
		{by, by + ", amount: order.list", "needs int or double"},
		{by, by + ", amount: order.cents, running: true", "always add up"},
	} {
		_, err := spec.Parse(strings.Replace(experimentSource, c[0], c[1], 1))
		if err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q: got %v, want %q", c[1], err, c[2])
		}
	}
}
