package sql_test

import (
	"fmt"
	"strings"
	"testing"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func startBoxes(t *testing.T, state string) *fixture {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.ApplyBox("bank", "state: "+state)
	return &fixture{Client: c, server: server}
}

func TestActorTableHasTheDeclaredMembers(t *testing.T) {
	f := startBoxes(t, `{n: 0, rate: 0.5, name: "x", open: true, holds: {}, log: [], owner: null}`)
	f.CallBox("ada", "put", `{"n":9007199254740993,"rate":2,"name":"Ada","open":false,"holds":{"a":1},"owner":"eve"}`)
	f.CallBox("bob/2", "put", `{"n":3.0,"name":null,"log":[1,"a"],"owner":7,"extra":1}`)
	f.CallBox("closed", "put", `{"n":1}`)
	f.CallBox("closed", "close", "")
	for _, method := range []string{"refuse", "crash"} {
		if f.TryBox(method, method, "") == nil {
			t.Fatal(method, "has succeeded")
		}
	}
	f.ApplyBox("bank2", "state: {}")
	f.CallBox("other", "put", "{}")

	f.expect("SELECT * FROM bank_box ORDER BY key",
		`ada 9007199254740993 2 Ada 0 {"a":1} [] eve; bob/2 3 0.5 NULL 1 {} [1,"a"] 7`)
	f.expect("SELECT count(*) FROM bank_box", "2")
	f.expect(`SELECT * FROM "actor:bank2/box"`, "other")
	f.expect("SELECT _state ->> 'extra', _state ->> 'rate', _seq FROM bank_box WHERE key = 'bob/2'", "1 0.5 1")
	f.expect("SELECT key FROM bank_box WHERE key > 'ada' AND owner = 7", "bob/2")
	f.expect("SELECT a.key, b.name FROM bank_box a JOIN bank_box b ON a.n > b.n", "ada NULL")
	f.expect("SELECT * FROM granary_actor", sql.InvalidSQL+" sql: no such table*")

	listed, err := sqlv1.NewSQLServiceClient(f.server.Conn).ListTables(t.Context(), &sqlv1.ListTablesRequest{})
	f.must(nil, err)
	var types []string
	for _, table := range listed.Tables {
		for i := 0; table.Name == "bank_box" && i < len(table.Columns); i++ {
			types = append(types, strings.TrimPrefix(table.Columns[i].Type.String(), "COLUMN_TYPE_"))
		}
	}
	if got := fmt.Sprint(types); got != "[TEXT INTEGER REAL TEXT BOOLEAN JSON JSON UNSPECIFIED]" {
		t.Errorf("the columns have the types %s", got)
	}
}

func TestActorTableRefusesAValueOfAnotherType(t *testing.T) {
	f := startBoxes(t, `{n: 0, rate: 0.5, name: "x", open: true, any: null}`)
	f.CallBox("good", "put", `{"n":5}`)
	for _, c := range [][2]string{{"n", `"7"`}, {"n", "1.5"}, {"n", "9223372036854775808"}, {"n", "true"}, {"n", "{}"},
		{"rate", "9007199254740993"}, {"name", "7"}, {"name", "[]"}, {"open", "1"}, {"any", "9223372036854775808"}} {
		f.CallBox("bad", "close", "")
		f.CallBox("bad", "put", fmt.Sprintf(`{%q:%s}`, c[0], c[1]))
		f.expect("SELECT max("+c[0]+") FROM bank_box",
			fmt.Sprintf(`%s bank_box.%s of key "bad" is %s,*`, sql.MistypedMember, c[0], c[1]))
		f.expect("SELECT _mistyped, "+c[0]+", _state -> '"+c[0]+"' FROM bank_box WHERE key = 'bad'",
			fmt.Sprintf(`[%q] NULL %s`, c[0], c[1]))
		f.expect("SELECT sum(n) FROM bank_box WHERE _mistyped IS NULL", "5")
	}
	f.expect("SELECT sum(n) FROM bank_box", "5")
}

func TestActorTableRenamesContestedColumns(t *testing.T) {
	members := "key: 1, time: 2, state: 3, n: 4, N2: 5"
	for i := range 100 { // SQLite reports the use of the later ones together
		members += fmt.Sprintf(", m%d: %d", i, i)
	}
	f := startBoxes(t, "{"+members+"}")
	f.CallBox("ada", "put", `{"m98":"text"}`)
	f.expect("SELECT key_2, key, time, state, m99, _state ->> 'n' FROM bank_box WHERE key_2 = 'ada'", "ada 1 2 3 99 4")
}

func TestActorTableTakesNoOlderName(t *testing.T) {
	f := startBoxes(t, "{}")
	const events = "{app: %s, events: {%s: {fields: {k: string}}}, entities: {k: {key: k, features: {n: {count: %[2]s}}}}}"
	f.Apply(fmt.Sprintf(events, "a_b", "first"))
	f.Apply(fmt.Sprintf(events, "a", "b_box"))
	res := f.ApplyBox("a_b", "state: {}") // the older app gets the newer table
	f.AwaitBackfill()
	f.CallBox("ada", "put", "{}")
	f.expect(`SELECT (SELECT count(*) FROM a_b_box), (SELECT count(*) FROM "actor:a_b/box")`, "0 1")
	if !strings.Contains(fmt.Sprint(res), "the SQL name a_b_box belongs to an older table") {
		t.Errorf("got %v", res)
	}
}

func TestActorTableHasPastStates(t *testing.T) {
	f := startBoxes(t, "{n: 0}")
	f.CallBox("ada", "put", `{"n":1}`)
	got, err := v1.NewGrainServiceClient(f.server.Conn).Get(t.Context(),
		&v1.GetRequest{Grain: "granary.actor/bank/box/ada"})
	f.must(nil, err)
	f.ApplyBox("bank", "state: {n: 0, added: 7}")
	f.expect("SELECT * FROM bank_box", "ada 1 7")
	f.CallBox("ada", "close", "")
	f.CallBox("bob", "put", `{"n":2}`)
	f.expect("SELECT * FROM bank_box", "bob 2 7")
	f.at = got.Time
	f.expect("SELECT * FROM bank_box", "ada 1 7")
}
