package dataset

import (
	"fmt"
	"strings"
	"testing"
)

func TestReadKeys(t *testing.T) {
	for _, c := range []struct{ file, column, want string }{
		{"\ufeffann\r\n\r\n \"b,ob\" \r\n007\r\nuser\r\nNA", "", "[ann b,ob 007 user NA]"},
		{"\xff\xfea\x00\n\x00b\x00", "", "[a b]"},
		{"User ID;why\nann;x\n;y\n\"a;b\";z", "user id", "[ann a;b]"},
		{`[{"user":"ann"},{"user":7}]`, "user", "[ann 7]"},
		{"user,why\nann,x", "", "line 1 has several values"},
		{"ann\nbob;x", "", "line 2 has several values"},
		{"ann\tx", "", "control character"},
		{"ann # spam", "", "or a comment"},
		{"User_ID\nann", "", "line 1 looks like a header"},
		{`{"user":"ann"}`, "", "the file has the columns user"},
		{"user\nann", "card", `no column "card"`},
		{"4.11111E+15", "", "a spreadsheet has rounded"},
		{"user,why,sum\na,x,1.50\nb,y,2\nTotal,,3.50", "user", "line 4 looks like a total row"},
		{"user;sum\na;1,50\nb;2\nSubtotal;3,50\nc;1", "user", "line 4 looks like a total row"},
		{"why,user\nx,a\ny,b\nTotal,2", "user", "line 4 looks like a total row"},
		{"a\nb\nTotal: 2 users", "", "line 3 looks like a total row"},
		{"user,sum\na,1\nb,2\n,3", "user", "[a b] <nil>"},
		{"user,sum\na,1\nTotal,1\nb,2", "user", "[a Total b] <nil>"},
		{"user,why\na,x\nTotal,skimming", "user", "[a Total] <nil>"},
		{"1\n2\n3\n4\n5\n6", "", "more than 5 keys"},
	} {
		keys, err := ReadKeys(t.Context(), strings.NewReader(c.file), "user", c.column, 5)
		if got := fmt.Sprint(keys, err); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %s, want %s", c.file, got, c.want)
		}
	}
}
