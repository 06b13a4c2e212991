package eval

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

var epoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dataOf[T any](rows ...T) source[T] {
	return source[T]{"<b>.csv", func(yield func(T, error) bool) {
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}
	}}
}

func checkPage(t *testing.T, r *report) {
	var b strings.Builder
	check(t, r.writeHTML(&b))
	has := func(s string) bool { return strings.Contains(b.String(), s) }
	if !has("&lt;b&gt;.csv") || !has("<title>granary</title>") || has("NaN") || has("http") || has("<b>") {
		t.Error(b.String())
	}
}

func near(t *testing.T, name string, got, want float64) {
	t.Helper()
	if !(math.Abs(got-want) < 1e-9) {
		t.Errorf("%s = %v, want %v", name, got, want)
	}
}

// testRunner keeps its nodes until the test ends, so that their journals can be read.
type testRunner struct {
	runner
	nodes []*localNode
}

// newTestRunner takes nil for the built-in kinds.
func newTestRunner(t *testing.T, kinds *grains.Catalog, p period) *testRunner {
	r := &testRunner{runner: runner{period: p}}
	r.startNode = func(context.Context) (*localNode, error) {
		s := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: kinds, Shards: 1}})
		n, err := newLocalNode(s.Process, s.Conn, func() {})
		r.nodes = append(r.nodes, n)
		return n, err
	}
	return r
}
