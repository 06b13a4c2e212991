package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

func TestModelsBindColumnNames(t *testing.T) {
	const source = `
app: a
events: {e: {fields: {k: int, x_n: int, X_m: int}}}
entities:
  x: {key: k, features: {n: {count: e}, n_2: {count: e}, m: {count: e}, y_z: {count: e}}}
  x_y: {key: k, features: {z: {count: e}}}
models: {m: {file: m.json}}
decide: {e: {otherwise: approve}}
`
	for column, want := range map[string]string{
		"x_n": "[x_n]", "x_n_2": "[x.n_2]", "x_n_3": "[x.n]", "x_m_2": "[x.m]", "x.y_z": "[x.y_z]",
		"x_m": "unknown input", "x_y_z": "may stand for x.y_z or x_y.z", "x_y_z_2": "may stand for x_y.z or x.y_z",
	} {
		s, err := spec.ParseWith(source, func(_, _ string) (string, []*treesv1.Input, error) {
			return "digest", []*treesv1.Input{{Name: column}}, nil
		})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(s.Models[0].Inputs)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", column, got, want)
		}
	}
}
