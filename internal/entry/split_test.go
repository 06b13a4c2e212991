package entry_test

import (
	"errors"
	"math"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
)

func TestDivision(t *testing.T) {
	for _, d := range []entry.Division{{Shard: 2, First: 0, Middle: 1, Last: 1}, {Shard: 300, First: 5, Middle: 1 << 63, Last: math.MaxUint64}} {
		b := d.Append(nil)
		if got, err := entry.ReadDivision(b); err != nil || got != d {
			t.Errorf("%+v becomes %+v: %v", d, got, err)
		}
		for n := range b {
			if _, err := entry.ReadDivision(b[:n]); !errors.Is(err, entry.ErrCorrupt) {
				t.Errorf("%d of %d bytes: %v", n, len(b), err)
			}
		}
		if _, err := entry.ReadDivision(append(b, 0)); !errors.Is(err, entry.ErrCorrupt) {
			t.Errorf("a byte more: %v", err)
		}
	}
	for _, d := range []entry.Division{{First: 0, Middle: 1, Last: 1}, {Shard: 1, First: 5, Middle: 5, Last: 9}, {Shard: 1, First: 5, Middle: 10, Last: 9}} {
		if _, err := entry.ReadDivision(d.Append(nil)); !errors.Is(err, entry.ErrCorrupt) {
			t.Errorf("%+v: %v", d, err)
		}
	}
}

func TestSplitIn(t *testing.T) {
	split := splitRecords()
	if d, there := entry.SplitIn(write(fullHeader(), split)); !there || d.Shard != 65 {
		t.Errorf("%+v %t", d, there)
	}
	long := usualRecords()
	for name, data := range map[string][]byte{"an empty entry": nil, "no entry": {1, 2, 3}, "another record": write(fullHeader(), long[:1]),
		"a split beside others": write(fullHeader(), append(split, long[0])), "a long one": write(fullHeader(), long)} {
		if d, there := entry.SplitIn(data); there {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
