package sqlvalue

import (
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func usualValues() []*sqlv1.Value {
	return []*sqlv1.Value{{}, {Kind: &sqlv1.Value_Integer{}}, {Kind: &sqlv1.Value_Integer{Integer: math.MinInt64}},
		{Kind: &sqlv1.Value_Real{Real: -1.5}}, {Kind: &sqlv1.Value_Text{}}, {Kind: &sqlv1.Value_Text{Text: "é"}},
		{Kind: &sqlv1.Value_Text{Text: strings.Repeat("long", 40)}}}
}

func TestResponseDecodesAsTheGeneratedCodeDoes(t *testing.T) {
	blobs := []*sqlv1.Value{{Kind: &sqlv1.Value_Blob{Blob: []byte{0xff}}}, {Kind: &sqlv1.Value_Blob{Blob: []byte{}}}}
	whole, err := (&sqlv1.StreamQueryResponse{Columns: []*sqlv1.Column{{Name: "a"}}, Warnings: []string{"w"},
		Rows: []*sqlv1.Row{{Values: usualValues()}, {}, {Values: blobs}}, Stats: &sqlv1.Stats{Steps: 1}}).MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	inputs := [][]byte{whole}
	for i := range whole {
		inputs = append(inputs, whole[:i])
		for _, flip := range []byte{1, 8, 0x80} {
			inputs = append(inputs, slices.Concat(whole[:i], []byte{whole[i] ^ flip}, whole[i+1:]))
		}
	}
	for _, data := range inputs {
		got, want, reused := &Response{}, &sqlv1.StreamQueryResponse{}, slices.Clone(data)
		err, wantErr := got.UnmarshalVT(reused), want.UnmarshalVT(data)
		clear(reused)
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(&got.StreamQueryResponse, want) {
			t.Errorf("%x gives %v, %v; want %v, %v", data, got, err, want, wantErr)
		}
	}
}

func TestDecodeRowAllocatesFourTimes(t *testing.T) {
	data, err := (&sqlv1.Row{Values: slices.Repeat(usualValues(), 5)}).MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(10, func() { _, _ = DecodeRow(data) }); n > 4 {
		t.Errorf("a row takes %v allocations", n)
	}
}
