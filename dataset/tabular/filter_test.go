package tabular

import (
	"strings"
	"testing"
)

func selected(t *testing.T, conditions ...string) string {
	const file = "k;Pay Status;Amount;Date\na;Paid;1.234,50 €;31.01.2024\n007;failed;0,00;01.02.2024\n7;a|b=c;;NULL\n"
	table, err := Open(t.Context(), strings.NewReader(file), []Field{{Name: "k"}}, Options{Where: conditions})
	if err != nil {
		return err.Error()
	}
	var keys []string
	for r, err := range table.Rows() {
		if err != nil {
			t.Fatal(err)
		}
		if table.Where.Matches(r) {
			if keys = append(keys, r.Cells[0]); r.Err != nil {
				return r.Err.Error()
			}
		}
	}
	return "[" + strings.Join(keys, " ") + "]"
}

func TestFilter(t *testing.T) {
	for conditions, want := range map[string]string{
		"Pay Status=paid": "[a]", `pay_status == "Paid"`: "[a]", "paystatus=paid | Failed": "[a 007]",
		"Pay Status!=failed": "[a 7]", `'Pay Status'='a|b=c'`: "[7]", "Pay Status~AI": "[a 007]", "Pay Status!~ai": "[7]",
		"Amount>1000": "[a]", "Amount<=0": "[007]", "Amount=0": "[007]", "Amount=": "[7]", "Amount<>": "[a 007]",
		"k=7": "[7]", "Date>=2024-02-01": "[007]", "Date<2024-02-01 00:00:01;Amount>0": "[a]",
		"k>1": `"a" is not a number`, "k>1;k!=a": "[007 7]", "Total=1": `0 columns match "Total"`, "k": "want COLUMN=VALUE",
		"Amount>ten": "needs a number", `k == "a" && Amount > 1`: "want COLUMN", "k=a || k=7": "want COLUMN",
		"k=a and Amount>1": "want COLUMN", strings.Repeat("(", 2000) + "k=a" + strings.Repeat(")", 2000): "want COLUMN",
		"Pay Status=Paid|Fialed": `some have "failed"`, "Pay Status!=Payd": `some have "Paid"`,
		"Pay Status=Paid|Pai d|Refunded": "[a]", "Pay Status!=Unpaid": "[a 007 7]", "k=7|8": "[7]",
		strings.Repeat("(", 1<<20): "at most 4096 bytes",
	} {
		if got := selected(t, strings.Split(conditions, ";")...); !strings.Contains(got, want) {
			t.Errorf("%.60s: got %s, want %s", conditions, got, want)
		}
	}
}

// FuzzFilter checks that a condition and its negation select each row exactly once.
func FuzzFilter(f *testing.F) {
	f.Add("Amount", `0|"a|b"|'c'`)
	f.Add("Date>", "2024-02-01T00:00+01")
	f.Fuzz(func(t *testing.T, column, values string) {
		is, isNot := selected(t, column+"="+values), selected(t, column+"!="+values)
		if is[0] == '[' && isNot[0] == '[' && !strings.ContainsAny(column, "=!<>~") && !strings.HasPrefix(values, "=") &&
			len(strings.Fields(strings.Trim(is, "[]")+" "+strings.Trim(isNot, "[]"))) != 3 {
			t.Errorf("%s and %s", is, isNot)
		}
	})
}
