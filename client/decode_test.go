package client

import (
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func encodedDecision(pairs int) []byte {
	d := &appv1.Decision{Id: "p1", Stopped: true, Row: &appv1.FeatureRow{Incomplete: []uint32{0},
		Values: []*appv1.Value{{}, {Kind: &appv1.Value_StringValue{StringValue: "NO"}}}}}
	for i := range pairs {
		d.Features = append(d.Features, "count", "mean")
		d.Row.Values = append(d.Row.Values, &appv1.Value{Kind: &appv1.Value_IntValue{IntValue: int64(-i)}},
			&appv1.Value{Kind: &appv1.Value_DoubleValue{DoubleValue: float64(i) / 3}})
	}
	res := &appv1.SendEventsResponse{Accepted: 1, Decisions: []*appv1.Decision{d, {}}, Incomplete: []uint32{0}}
	data, _ := res.MarshalVT() // it cannot fail
	return data
}

func FuzzDecodeResponse(f *testing.F) {
	valid := encodedDecision(2)
	f.Add(valid)
	f.Add(valid[:len(valid)/2])
	f.Fuzz(compareDecoders)
}

func TestDecodeCorruptedResponses(t *testing.T) {
	valid, random := encodedDecision(2), rand.New(rand.NewPCG(1, 1))
	for range 20_000 {
		data := slices.Clone(valid)
		for range 1 + random.IntN(3) {
			data[random.IntN(len(data))] = byte(random.Uint32())
		}
		compareDecoders(t, data)
	}
}

func compareDecoders(t *testing.T, data []byte) {
	got, want := &appv1.SendEventsResponse{}, &appv1.SendEventsResponse{}
	err, wantErr := decodeResponse(data, got), want.UnmarshalVT(data)
	if wantErr == nil && proto.Unmarshal(data, &appv1.SendEventsResponse{}) != nil {
		return // the generated decoder lets a packed number run past its field
	}
	if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
		t.Errorf("got %v (%v), want %v (%v)", got, err, want, wantErr)
	}
}

func TestNumericFeaturesAddNoAllocations(t *testing.T) {
	allocations := func(data []byte) float64 {
		return testing.AllocsPerRun(100, func() { _ = decodeResponse(data, &appv1.SendEventsResponse{}) })
	}
	if few, many := allocations(encodedDecision(1)), allocations(encodedDecision(100)); many > few+2 {
		t.Errorf("%v allocations for 200 features, and %v for 2", many, few)
	}
}
