package group

import (
	"encoding/json"
	"math/big"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

func TestSumsNeverOverflow(t *testing.T) {
	const records, amount = 5000, maxExact - 1
	var leader, gateway Set
	for range records {
		leader.Add(nil, 1, []Totals{{Integer: amount}})
	}
	for _, g := range leader.Groups {
		gateway.Add(g.Key, g.Count, g.Totals)
	}
	rest := new(big.Int).Mul(big.NewInt(records), big.NewInt(amount))
	for _, g := range gateway.Groups {
		rest.Sub(rest, big.NewInt(g.Totals[0].Integer))
	}
	if rest.Sign() != 0 {
		t.Errorf("the groups lack %v", rest)
	}
}

func TestUnknownTermsAreNotApplied(t *testing.T) {
	known := &scanv1.Input{Source: scanv1.Source_SOURCE_TIME}
	for _, term := range []*scanv1.Term{
		{}, {Input: &scanv1.Input{Source: 99}},
		{Input: known, Buckets: []*scanv1.Bucket{{Unit: []byte("decade")}}},
		{Input: known, Buckets: []*scanv1.Bucket{{Unit: []byte("day"), Zone: []byte("Mars/Olympus")}}},
	} {
		if New(&scanv1.Grouping{Terms: []*scanv1.Term{term}}) != nil {
			t.Errorf("%v is applied", term)
		}
	}
}

func TestHoursEndWhereClocksChange(t *testing.T) {
	for zone, change := range map[string]time.Time{
		"Pacific/Chatham":  time.Date(2024, 9, 28, 14, 0, 0, 0, time.UTC), // at 02:45
		"America/St_Johns": time.Date(2010, 3, 14, 3, 31, 0, 0, time.UTC), // at 00:01
	} {
		b, at := newBucket(&scanv1.Bucket{Unit: []byte("hour"), Zone: []byte(zone)}), change.UnixMicro()
		if b.of(at-2) != b.of(at-1) || b.of(at-1) == b.of(at) || b.of(at) != b.of(at+1) {
			t.Errorf("%s has no boundary at %v", zone, change)
		}
	}
}

func FuzzMembersConvertAsFields(f *testing.F) {
	for _, cell := range []string{"0", "19.99", "0.1000", "7.0", "999999999999999", "0.0000000000003", "-1", `" 7"`} {
		f.Add([]byte(cell))
	}
	f.Fuzz(func(t *testing.T, cell []byte) {
		for _, kind := range []appv1.Type{appv1.Type_TYPE_INT, appv1.Type_TYPE_DOUBLE} {
			in := input{Input: &scanv1.Input{Source: scanv1.Source_SOURCE_MEMBER, Type: int32(kind)}}
			want, _ := plan.Convert(gjson.ParseBytes(cell), kind)
			if got := in.decode(cell); json.Valid(cell) && got != valueOf(want) {
				t.Errorf("%s as %v: got %v, want %v", cell, kind, got, want)
			}
		}
	})
}
