package actors

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
)

// cache is a shard's residents, each of overhead bytes.
type cache struct {
	residents
	name           string
	in             map[int]*activation
	loads, reloads int
}

func newCache(pool *Pool, name string) *cache {
	c := &cache{in: map[int]*activation{}, name: name, residents: residents{pool: pool}}
	c.reset()
	return c
}

// visit gives a grain a turn.
func (c *cache) visit(n int) {
	a := c.in[n]
	if a == nil {
		a = &activation{name: grains.Ref{Kind: c.name, Key: fmt.Sprint(n)}, seq: uint64(n)}
		c.grow(a, overhead)
		if c.add(a) {
			c.reloads++
		}
		c.in[n] = a
		c.loads++
	}
	c.touch(a)
	c.trim(c.evict)
}

// cycle visits the first grains in order several times, and returns how many were loaded.
func (c *cache) cycle(grains, times int) (loads int) {
	before := c.loads
	for i := range times * grains {
		c.visit(i % grains)
	}
	return c.loads - before
}

func (c *cache) evict(a *activation) bool {
	c.remove(a)
	delete(c.in, int(a.seq))
	return true
}

func TestGrainsUsedOnceDisplaceNoOthers(t *testing.T) {
	pool := NewPool(1000 * overhead)
	c, other := newCache(pool, "a"), newCache(pool, "b")
	other.cycle(300, 2)
	const regulars = 300
	for i := range 100_000 {
		c.visit(i%10*30 + i/10%30) // each of them every 300 visits
		c.visit(regulars + i)
		other.trim(other.evict)
	}
	if c.loads -= 100_000; c.loads > 3*regulars {
		t.Errorf("%d grains that come every 600 visits were loaded %d times", regulars, c.loads)
	}
	if other.count != 300 {
		t.Errorf("another shard has %d of its 300 grains left", other.count)
	}
}

func TestOneShardMayFillThePool(t *testing.T) {
	pool := NewPool(1000 * overhead)
	busy, quiet := newCache(pool, "a"), newCache(pool, "b")
	quiet.cycle(50, 1)
	if n := busy.cycle(950, 5); n != 950 || busy.reloads != 0 || pool.Used() != pool.Budget() {
		t.Errorf("950 grains were loaded %d times, and the pool holds %d", n, pool.Used()/overhead)
	}
	busy.reset()
	if pool.Used() != 50*overhead {
		t.Errorf("the pool holds %d grains after a shard has left, want 50", pool.Used()/overhead)
	}
}

func TestIdleShardsYieldMemory(t *testing.T) {
	pool := NewPool(100_000 * overhead)
	idle, steady, growing := newCache(pool, "a"), newCache(pool, "b"), newCache(pool, "c")
	steady.cycle(5000, 1)
	idle.cycle(95_000, 1)
	for range 20 {
		growing.cycle(40_000, 1)
		steady.cycle(5000, 1)
		for more := true; more; {
			before := idle.count
			if more = idle.trim(idle.evict); before-idle.count > yieldAtOnce {
				t.Fatalf("one step evicted %d grains", before-idle.count)
			}
		}
	}
	if n := growing.cycle(40_000, 1) + steady.cycle(5000, 1); n != 0 || growing.reloads == 0 {
		t.Errorf("%d busy grains are loaded again, while an idle shard holds %d", n, idle.count)
	}
	if idle.count < 45_000 {
		t.Errorf("the idle shard keeps only %d grains, although there is room for 55,000", idle.count)
	}
}

// TestResidentsAreCounted: whatever comes, grows and leaves, each grain is in one of the rings, the sums are right, and no more
// is in memory than the budget where all may leave.
func TestResidentsAreCounted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCache(NewPool(int64(rapid.IntRange(0, 40).Draw(t, "budget"))*overhead), "a")
		for range rapid.IntRange(1, 300).Draw(t, "steps") {
			n := rapid.IntRange(0, 60).Draw(t, "grain")
			switch a := c.in[n]; {
			case a != nil && rapid.IntRange(0, 3).Draw(t, "what") == 0:
				c.evict(a)
			case a != nil && rapid.Bool().Draw(t, "grows"):
				c.grow(a, rapid.Int64Range(-a.bytes, 4*overhead).Draw(t, "bytes"))
			default:
				c.visit(n)
				if c.bytes > c.pool.Budget() || c.bytes != c.pool.Used() {
					t.Fatalf("%d bytes are in memory; the pool counts %d of %d", c.bytes, c.pool.Used(), c.pool.Budget())
				}
			}
			var count int
			var bytes, queued int64
			for a := range c.all() {
				count++
				bytes += a.bytes
				if a.ring == &c.queue {
					queued += a.bytes
				}
			}
			if count != len(c.in) || count != c.count || bytes != c.bytes || queued != c.queued {
				t.Fatalf("%d grains of %d, %d bytes, %d of them queued; counted are %d, %d and %d", count, len(c.in), bytes, queued, c.count, c.bytes, c.queued)
			}
		}
	})
}
