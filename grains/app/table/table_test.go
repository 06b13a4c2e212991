package table

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var ranges = &appv1.ListSpec{Cidr: true}

// anyRange draws from few addresses, so that ranges often contain each other.
var anyRange = rapid.Custom(func(t *rapid.T) netip.Prefix {
	size := rapid.SampledFrom([]int{4, 16}).Draw(t, "size")
	addr, _ := netip.AddrFromSlice(rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 0xf0}), size, size).Draw(t, "address"))
	return netip.PrefixFrom(addr, rapid.IntRange(0, 8*size).Draw(t, "bits")).Masked()
})

func TestRangesEqualBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var rows []Row
		model := map[netip.Prefix]string{}
		for i, r := range rapid.SliceOfN(anyRange, 0, 60).Draw(t, "rows") {
			model[r] = fmt.Sprint("row ", i)
			rows = append(rows, Row{rangeKey("", r, ""), model[r]})
		}
		rows = Sorted(rows)
		list := Table{List: &pb.NamedList{Spec: ranges, Parts: []string{"a"}, Rows: uint32(len(rows))}, Parts: Pack(rows)}
		for _, r := range rapid.SliceOf(anyRange).Draw(t, "edits") {
			model[r] = rapid.SampledFrom([]string{"", "edit"}).Draw(t, "values")
			list.List, _ = list.Edit(list.Edits([]Row{{rangeKey("", r, ""), model[r]}}))
		}
		if n := len(slices.Collect(list.After(""))); n != int(list.List.Rows) {
			t.Fatalf("%d rows are counted as %d", n, list.List.Rows)
		}
		for _, inner := range rapid.SliceOfN(anyRange, 20, 20).Draw(t, "lookups") {
			var want Row
			for bits := range inner.Bits() + 1 {
				if r, _ := inner.Addr().Prefix(bits); model[r] != "" {
					want = Row{rangeKey("", r, ""), model[r]}
				}
			}
			if got, _ := list.Find(inner.String()); got != want {
				t.Fatalf("%v finds %v, want %v", inner, got, want)
			}
		}
		var want []Row
		after := rangeKey("", anyRange.Draw(t, "cursor"), "")
		for r, values := range model {
			if values != "" && rangeKey("", r, "") > after {
				want = append(want, Row{rangeKey("", r, ""), values})
			}
		}
		if got := slices.Collect(list.After(after)); !slices.Equal(got, Sorted(want)) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestRangeAroundAnotherPart(t *testing.T) {
	var rows []Row
	for _, text := range []string{"10.0.0.0/8", "10.1.0.0/16", "10.2.0.0/16"} {
		rows = append(rows, Row{rangeKey("", netip.MustParsePrefix(text), ""), strings.Repeat(" ", PartBytes)})
	}
	list := Table{List: &pb.NamedList{Spec: ranges}, Parts: Pack(rows)}
	for text, i := range map[string]int{"10.3.0.1": 0, "::ffff:10.1.0.1": 1, "10.2.0.0": 2} {
		if got, _ := list.Find(text); got != rows[i] || len(list.Parts) != 3 {
			t.Errorf("%s finds %q in %d parts, want %q in 3", text, got.Key, len(list.Parts), rows[i].Key)
		}
	}
}

func TestStrayEntryDoesNotDecideWhetherAListHoldsAddresses(t *testing.T) {
	for keys, want := range map[string]bool{
		"":                                    false,
		"#Tor 198.51.100.7":                   true,
		"10.0.0.0/8 2001:db8::7 unknown":      true,
		"ann bob 198.51.100.7":                false,
		"#1001 198.51.100.7 ann":              false,
		"10.0.0.0/8 a b c d e f g h i j ff::": false,
		"#Tor ::1 ::2 ::3 ::4 ::5 ::6 ::7 ::8 ::9 9.9.9.* unknown": true,
	} {
		var b BuiltIn
		b, _ = b.Change(&pb.ChangeLists{Name: "ip", Keys: strings.Fields(keys), Blocked: true})
		for _, other := range []string{"i", "ip0", "ip_to"} {
			b, _ = b.Change(&pb.ChangeLists{Name: other, Keys: []string{"::1", "a"}, Blocked: true})
		}
		if got := b.Block.HoldsAddresses("ip"); got != want {
			t.Errorf("%q: got %t, want %t", keys, got, want)
		}
	}
}

func FuzzKey(f *testing.F) {
	for _, text := range []string{"10.0.0.5/24", "::/0", "::ffff:1.2.3.4/100", "fe80::1%eth0", " ΟΔΟΣ ", "İ", "\xff"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := scopedKey("ip", text); !strings.Contains(text, rangeMark) && FormatKey(got) != "ip/"+text {
			t.Errorf("the listed key %q becomes %q", text, FormatKey(got))
		}
		for _, s := range []*appv1.ListSpec{ranges, {}, {IgnoreCase: true}} {
			key, err := ParseKey(s, text)
			if err != nil {
				continue
			}
			if again, err := ParseKey(s, FormatKey(key)); again != key {
				t.Errorf("%q becomes %q (%v)", key, again, err)
			}
			list := Table{List: &pb.NamedList{Spec: s}, Parts: Pack([]Row{{key, "[]"}})}
			if _, found := list.Find(strings.TrimSpace(text)); !found {
				t.Errorf("%q does not find its row", text)
			}
		}
	})
}
