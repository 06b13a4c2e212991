package align

import (
	"fmt"
	"testing"
)

const published = 100

func laneOf(name string, times ...int64) *Lane[string] {
	l := &Lane[string]{}
	for _, t := range times {
		l.Items = append(l.Items, Item[string]{Order{Published: published}, t, fmt.Sprint(name, t)})
	}
	return l
}

func open(since int64, l *Lane[string]) *Lane[string] {
	l.Open, l.OpenSince = true, since
	return l
}

func TestMerge(t *testing.T) {
	for name, c := range map[string]struct {
		a    *Lane[string]
		want string
	}{
		"empty":               {laneOf("a"), "[b20 b40 b60]"},
		"in order":            {laneOf("a", 10, 30, 70), "[a10 b20 a30 b40 b60 a70]"},
		"future":              {laneOf("a", 10, 999, 30, 50), "[a10 b20 a999 a30 b40 a50 b60]"},
		"future first":        {laneOf("a", 999, 30), "[b20 a999 a30 b40 b60]"},
		"a little ahead":      {laneOf("a", 10, 65, 30), "[a10 b20 a65 a30 b40 b60]"},
		"several ahead":       {laneOf("a", 90, 90, 10, 30, 50), "[a90 a90 a10 b20 a30 b40 a50 b60]"},
		"without events":      {laneOf("a", 30, -1, -1, -1, 50), "[b20 a30 a-1 a-1 a-1 b40 a50 b60]"},
		"past":                {laneOf("a", 30, 1, 50), "[b20 a30 a1 b40 a50 b60]"},
		"past last":           {laneOf("a", 10, 50, 1), "[a10 b20 b40 a50 a1 b60]"},
		"open and empty":      {open(0, laneOf("a")), "[]"},
		"open":                {open(0, laneOf("a", 10, 30, 35)), "[a10 b20 a30 a35]"},
		"open, future last":   {open(0, laneOf("a", 10, 30, 999)), "[a10 b20 a30]"},
		"open only afterward": {open(published+1, laneOf("a")), "[b20 b40 b60]"},
	} {
		var got []string
		for head := range Merge([]*Lane[string]{c.a, laneOf("b", 20, 40, 60)}) {
			got = append(got, head.Value)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
