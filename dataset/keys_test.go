package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/dataset/tabular"
)

// readUsers stops at the first bad row.
func readUsers(t *testing.T, file, column string, columns ...string) (keys []string, _ KeyCounts, _ error) {
	var o Options
	if column != "" {
		o.Map = map[string]string{ListKeyField: column}
	}
	list := KeyList{Aliases: []string{"user", "id"}, Headers: []string{"userid"}, Columns: columns, SkipEmpty: true,
		MaxKeys: 5, Take: func(key string, _ *tabular.Row, _ []*tabular.Column) { keys = append(keys, key) }}
	counts, err := list.Read(t.Context(), strings.NewReader(file), o)
	return keys, counts, err
}

func TestReadKeys(t *testing.T) {
	for _, c := range []struct{ file, column, want string }{
		{"\ufeffann\r\n\r\n \"b,ob\" \r\n007\r\nuser\r\nNA", "", "[ann b,ob 007 user NA]"},
		{"\xff\xfea\x00\n\x00b\x00", "", "[a b]"},
		{"User ID;why\nann;x\n;y\n\"a;b\";z", "user id", "[ann a;b]"},
		{`[{"user":"ann"},{"user":7}]`, "user", "[ann 7]"},
		{"user,why\nann,x", "", "has several values"},
		{"ann\nbob;x", "", "has several values"},
		{"ann\tx", "", "has several values"},
		{"ann # spam\n#1001\n#two words\nkey", "", "[ann #1001 key] <nil>"},
		{"!secret!\n! note", "", "[!secret!] <nil>"},
		{"Store #12", "", "or a comment"},
		{"\"Store #12\"\n\"# x\"\n404 Main St", "", "[Store #12 # x 404 Main St] <nil>"},
		{"; List, \"2026\n192.0.2.0/24 ; SBL1\n2001:db8::/32\t#x, y", "", "[192.0.2.0/24 2001:db8::/32] <nil>"},
		{"::1 localhost\n0.0.0.0 0.0.0.0\n0.0.0.0\ta.test b.test #ads", "", "[a.test b.test] <nil>"},
		{"[Adblock Plus]\n! Title: <b>x</b>\n||a.test^", "", "[a.test] <nil>"},
		{"[\n \"a.test\",\n \"b.test\"\n]", "", "[a.test b.test] <nil>"},
		{"@@||a.test^", "", "has several values"},
		{"192.0.2.1 ; 192.0.2.2", "", "has several values"},
		{"192.0.2.1-192.0.2.9", "", "has several values"},
		{"192.0.2.1 a.test", "", "has several values"},
		{"a.test b.test", "", "has several values"},
		{"a.test 17", "", "has several values"},
		{"a.test\naddress=/d7.example/0.0.0.0", "", `line 2, column key: "address=/d7.example/0.0.0.0" is a rule`},
		{"server=/a.test/", "", "a DNS server"},
		{"local=/a.test/", "", "a DNS server"},
		{"a.test CNAME .", "", "a DNS server"},
		{"*.a.test. 300 IN A 0.0.0.0", "", "a DNS server"},
		{"local-zone: a.test always_nxdomain", "", "a DNS server"},
		{"\"a.test 17\"\n\"local=/a\"", "", "[a.test 17 local=/a] <nil>"},
		{"Shop.com 1234\nshop.com inc\nBlock A 12\nHauptstr. 17", "", "Block A 12 Hauptstr. 17] <nil>"},
		{"a\n#REF!", "", "spreadsheet error"},
		{"<!DOCTYPE html>\n<html>", "", "line 1 looks like a web page"},
		{"a.test\n<h1>Sorry</h1>", "", "line 2 looks like a web page"},
		{"404: Not Found", "", "an error message"},
		{`{"id":"x1","message":"Not Found"}`, "", "several columns could have the keys"},
		{"User_ID\nann", "", "looks like a header"},
		{`{"user":"ann"}`, "", "[ann] <nil>"},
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
		keys, _, err := readUsers(t, c.file, c.column)
		if got := fmt.Sprint(keys, err); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %s, want %s", c.file, got, c.want)
		}
	}
}

func TestKeyColumnIsNotGuessed(t *testing.T) {
	for _, c := range []struct{ file, column, want string }{
		{"id,bin,country\n1,999001,DE", "", "could have the keys: id, bin"},
		{"id,bin,country\n1,999001,DE", "bin", "[999001] <nil>"},
		{"id,Key,country\n1,999001,DE", "", "[999001] <nil>"},
		{"user,country\nann,DE", "", "[ann] <nil>"},
	} {
		keys, _, err := readUsers(t, c.file, c.column, "country")
		if got := fmt.Sprint(keys, err); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %s, want %s", c.file, got, c.want)
		}
	}
}

func TestRangeInTwoColumnsIsRefused(t *testing.T) {
	for _, c := range []struct{ file, ignore, want string }{
		{"network,mask,country\n10.0.0.0,24,DE", "", `line 2, column mask: "24" may be the end or mask`},
		{"network,mask,country\n10.0.0.0,255.0.0.0,DE", "", "--ignore mask"},
		{"ip,ip_to,country\n10.0.0.0,10.0.0.9,DE", "", "--ignore ip_to"},
		{"ip,proxy,country\n10.0.0.0,10.0.0.9,DE", "proxy", "<nil>"},
		{"network,mask,country\n10.0.0.0/24,24,DE", "", "<nil>"},
		{"ip,reports,city,country\n10.0.0.1,24,K\xf6ln,DE", "", "<nil>"},
	} {
		var o Options
		o.Ignore = strings.Fields(c.ignore)
		list := KeyList{Aliases: []string{"network", "ip"}, Columns: []string{"country"}, Addresses: true, MaxKeys: 5,
			Take: func(string, *tabular.Row, []*tabular.Column) {}}
		_, err := list.Read(t.Context(), strings.NewReader(c.file), o)
		if got := fmt.Sprint(err); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %s, want %s", c.file, got, c.want)
		}
	}
}

// Every line is counted or refused, and every key is a part of the file.
func FuzzKeyList(f *testing.F) {
	f.Add("; x\n192.0.2.0/24 ; y\n\"a,b\"\n||a.test^\n---\n,\nkey")
	f.Add("::1 localhost\n0.0.0.0 a.test # x")
	f.Fuzz(func(t *testing.T, file string) {
		keys, n, err := readUsers(t, "first\n"+file, "")
		if err != nil || strings.ContainsAny(file, "\r\ufeff\x1a") || strings.Contains(file, `""`) {
			return
		}
		lines := 1
		for line := range strings.Lines(file) {
			lines += min(1, len(strings.TrimSpace(line)))
		}
		if n.Keys != len(keys) || n.Keys+n.Comments+n.Empty < lines {
			t.Errorf("%d lines gave %q and %+v", lines, keys, n)
		}
		for _, key := range keys[1:] {
			if key == "" || !strings.Contains(file, key) {
				t.Errorf("got the key %q", key)
			}
		}
	})
}
