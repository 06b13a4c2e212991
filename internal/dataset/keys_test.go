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
		{"1\n2\n3\n4\n5\n6", "", "more than 5 keys"},
	} {
		keys, err := ReadKeys(t.Context(), strings.NewReader(c.file), "user", c.column, 5)
		if got := fmt.Sprint(keys, err); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %s, want %s", c.file, got, c.want)
		}
	}
}
