package tabular

import (
	"strings"
	"testing"
)

func TestIDWithThousandsSeparators(t *testing.T) {
	for id, refused := range map[string]bool{
		"8,816,000,000,007,919": true, "5.400.000.032.768": true, "5\u00a0400\u00a0000\u00a0032\u00a0768": true,
		"8816000000007919": false, "192.168.100.200": false, "49 151 234 567 890": false,
	} {
		table, err := Open(t.Context(), strings.NewReader("id;n\n"+id+";1\n"), []Field{{Name: "id"}}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		var got []bool
		for r, err := range table.Rows() {
			if err != nil {
				t.Fatal(err)
			}
			r.ID(table.Columns[0], 64)
			got = append(got, r.Err != nil && strings.Contains(r.Err.Problem, "thousands separators"))
		}
		if len(got) != 1 || got[0] != refused {
			t.Errorf("%q: got %v, want %t", id, got, refused)
		}
	}
}
