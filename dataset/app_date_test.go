package dataset

import (
	"testing"

	"github.com/granary-dev/granary/dataset/tabular"
)

func TestDateAsANumberIsNotImportedAs1970(t *testing.T) {
	const fields, want = "k: string, opened: time", `{"k":"a","opened":"2026-03-04T00:00:00Z"}`
	checkImports(t, []importCase{
		{name: "digits", fields: fields, file: `{"k":"a","opened":20260304}`, want: want, warning: "would be refused"},
		{name: "no unit", fields: fields, file: `{"k":"a","opened":20516}`, want: "pass --time-unit"},
		{name: "days", fields: fields, file: `{"k":"a","opened":20516}`, want: want,
			options: tabular.Options{TimeUnit: "days"}},
		{name: "days beside a Unix time", fields: fields + ", seen: time", options: tabular.Options{TimeUnit: "days"},
			file: "k,opened,seen\na,20516,1772582400000\n",
			want: `{"k":"a","opened":"2026-03-04T00:00:00Z","seen":"2026-03-04T00:00:00Z"}`},
	})
}
