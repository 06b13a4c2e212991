package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestDroppedColumnsAreNamed(t *testing.T) {
	parsed, err := spec.Parse(`{app: a, entities: {x: {key: k, features: {n: {count: e}}}},
  events: {e: {fields: {k: string, fp: {type: string, from: card.fp}}}}}`)
	schema := &AppSchema{Warn: func(string) {}}
	if err != nil || schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e") != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", 90_000)
	for file, want := range map[string]string{
		"k,fp\na,f\n":                            "[]",
		"k,Card Number,empty\na," + long + ",\n": "[Card Number empty]",
		strings.Repeat(`{"k":"a","card":{"fp":"f","cvc":1},"ip":{"v":4}}`+"\n", 3): "[card.* card.cvc ip]",
		"k,fp,note\na," + long + ",x\n":                                            "exceed 64 KiB; shorten it",
	} {
		set, err := schema.Read(t.Context(), strings.NewReader(file), Options{})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(set.Dropped)
			set.Close()
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%.40q: got %s, want %s", file, got, want)
		}
	}
}
