//go:build unix

package node_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

var (
	scaleItems = flag.Int("rank-items", 20_000, "the size of BenchmarkRankScale's larger catalogue")
	scaleRate  = flag.Int("rank-rate", 200, "its lists per second")
	scaleTime  = flag.Duration("rank-time", 6*time.Second, "how long it measures each size")
)

const (
	scaleVisitors, scaleCategories = 5000, 47

	scaleApp = `
app: store
edition: 2
events:
  catalog: {fields: {item: string, parent: string, category: string, stock: int}, replaces: true}
  view: {fields: {visitor: string, item: string}}
  home: {fields: {visitor: string, category: string}}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}}}
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      parent: {last: catalog.parent}
      category: {last: catalog.category}
      visitors: {distinct: view.visitor, over: 7d}
      also: {together: view.item, by: visitor, damped: true}
rank:
  home:
    each: item
    from: [{item.also: visitor.seen}, {current: item.visitors, match: {item.category: category}}]
    exclude: visitor.seen
    where: item.stock > 0
    at_most: {item.parent: 1}
    explore: 0.05`
)

type growingShop struct {
	options node.ProcessOptions
	api     appv1.AppServiceClient
	items   int
	random  *rand.Rand
	popular *rand.Zipf
}

// BenchmarkRankScale ranks a tenth of a catalogue and then all of it, on one node with its store on disk. Each list
// comes with a view, and every tenth with a stock update. The CPU is that of the process, so it includes these, the
// client and all background work. Run it with -benchtime 1x.
func BenchmarkRankScale(b *testing.B) {
	kinds, err := grains.NewCatalog(kinds.All()...)
	if err != nil {
		b.Fatal(err)
	}
	s := &growingShop{random: rand.New(rand.NewPCG(1, 1))}
	s.options.Options = node.Options{Shards: 4, Catalog: kinds, DataDir: b.TempDir()}
	for _, items := range []int{*scaleItems / 10, *scaleItems} {
		b.Run(fmt.Sprint(items), func(b *testing.B) {
			s.grow(b, items)
			s.api = appv1.NewAppServiceClient(testnode.Serve(b, s.options).Conn)
			s.measureIndex(b)
			s.serve(b, *scaleTime/6) // fills the caches
			s.measureLists(b)
		})
	}
}

// grow stops its node, so that the index is built from the stored items.
func (s *growingShop) grow(b *testing.B, items int) {
	const batch = 1000
	server, start := testnode.Serve(b, s.options), time.Now()
	defer server.Stop()
	s.api = appv1.NewAppServiceClient(server.Conn)
	_, err := s.api.ApplyApp(b.Context(), &appv1.ApplyAppRequest{Source: scaleApp})
	if err != nil {
		b.Fatal(err)
	}
	for s.items < items {
		var rows []string
		for ; s.items < items && len(rows) < 4*batch; s.items++ {
			rows = append(rows, s.row(s.items))
		}
		s.send(b, "catalog", rows...)
	}
	s.popular = rand.NewZipf(s.random, 1.01, 10, uint64(items-1))
	for range 8 * scaleVisitors / batch {
		var views []string
		for range batch {
			views = append(views, s.view())
		}
		s.send(b, "view", views...)
	}
	b.ReportMetric(time.Since(start).Seconds(), "load-s")
}

func (s *growingShop) row(item int) string {
	return fmt.Sprintf(`{"item":%d,"parent":%d,"category":%d,"stock":%d}`, item, item/3, item/3%scaleCategories,
		s.random.IntN(10))
}

// visitor differs between the sizes, so that the visitors of both have equally long histories.
func (s *growingShop) visitor() int { return s.items + s.random.IntN(scaleVisitors) }

func (s *growingShop) view() string {
	return fmt.Sprintf(`{"visitor":%d,"item":%d}`, s.visitor(), s.popular.Uint64())
}

func (s *growingShop) send(b *testing.B, event string, events ...string) {
	req := &appv1.SendEventsRequest{App: "store", Event: event, Events: events, WaitAll: len(events) > 1}
	_, err := s.api.SendEvents(b.Context(), req)
	for status.Code(err) == codes.ResourceExhausted {
		time.Sleep(100 * time.Millisecond)
		_, err = s.api.SendEvents(b.Context(), req)
	}
	if err != nil {
		b.Error(err)
	}
}

// rank reports whether the list is full and not degraded.
func (s *growingShop) rank(b *testing.B, visitor, category int) bool {
	res, err := s.api.Rank(b.Context(), &appv1.RankRequest{App: "store", Event: "home",
		Json: fmt.Sprintf(`{"visitor":%d,"category":%d}`, visitor, category)})
	if err != nil {
		b.Error(err)
		return false
	}
	return len(res.Ranking.Items) == 10 && len(res.Ranking.Unavailable) == 0
}

func liveHeapMiB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// measureIndex waits for the first complete list of a new visitor.
func (s *growingShop) measureIndex(b *testing.B) {
	heap, start := liveHeapMiB(), time.Now()
	for !s.rank(b, 0, 0) {
		if b.Failed() || time.Since(start) > 2*time.Minute {
			b.Fatal("no complete list")
		}
		time.Sleep(10 * time.Millisecond)
	}
	b.ReportMetric(time.Since(start).Seconds(), "index-s")
	b.ReportMetric(liveHeapMiB()-heap, "index-MiB")
}

func (s *growingShop) measureLists(b *testing.B) {
	cpu := processCPU(b)
	latencies, incomplete := s.serve(b, *scaleTime)
	lists := len(latencies)
	b.ReportMetric(float64((processCPU(b)-cpu).Microseconds())/float64(lists), "cpu-µs/list")
	slices.Sort(latencies)
	b.ReportMetric(latencies[lists/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(latencies[lists*99/100].Seconds()*1000, "p99-ms")
	b.ReportMetric(float64(incomplete), "incomplete-lists")
	b.ReportMetric(liveHeapMiB(), "heap-MiB")
	b.ReportMetric(0, "ns/op")
}

// serve sends at a fixed rate, without waiting for the responses.
func (s *growingShop) serve(b *testing.B, d time.Duration) (latencies []time.Duration, incomplete int64) {
	start, interval := time.Now(), time.Second/time.Duration(*scaleRate)
	latencies = make([]time.Duration, d/interval)
	var failures atomic.Int64
	var wg sync.WaitGroup
	for i := range latencies {
		due := start.Add(time.Duration(i) * interval)
		time.Sleep(time.Until(due))
		visitor, category, view := s.visitor(), s.random.IntN(scaleCategories), s.view()
		wg.Go(func() {
			if !s.rank(b, visitor, category) {
				failures.Add(1)
			}
			latencies[i] = time.Since(due)
			s.send(b, "view", view)
		})
		if i%10 == 0 {
			row := s.row(s.random.IntN(s.items))
			wg.Go(func() { s.send(b, "catalog", row) })
		}
	}
	wg.Wait()
	return latencies, failures.Load()
}
