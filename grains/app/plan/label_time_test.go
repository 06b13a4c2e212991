package plan_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func labelledVersion(t testing.TB) *plan.Version {
	s, err := spec.Parse(`
app: a
events: {pay: {fields: {id: string, card: string, paid: time}, id: id, time: paid}}
labels: {fraud: {of: pay}}
entities: {card: {key: card, features: {n: {count: fraud}}}}`)
	if err != nil {
		t.Fatal(err)
	}
	v, err := plan.Compile(plan.Resolve(&pb.App{}, s, 1).Version)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestLabelTimeUnderAnotherName(t *testing.T) {
	v := labelledVersion(t)
	for _, c := range []struct{ sent, stored, unread string }{
		{` {"id":"time", "time" : 5}`, ` {"id":"time", "at" : 5}`, ""},
		{`{"created_at":4,"ti\u006de":5}`, `{"created_at":4,"at":5}`, ""},
		{`{"at":4,"time":5}`, "", ""},
		{`{"time":null,"note":{"time":5},"format":"x"}`, "", ""},
		{`{"at":null,"time":5}`, "", "time"},
		{`{"at":"","time":5}`, "", "time"},
		{`{"timestamp":5}`, "", "timestamp"},
		{`{"reportedAt":5}`, "", "reportedAt"},
		{`{"paid":5}`, "", "paid"},
	} {
		stored, fault := v.Event("fraud_label").WithLabelTime(c.sent)
		if c.stored == "" {
			c.stored = c.sent
		}
		_, quoted, _ := strings.Cut(fmt.Sprint(fault), `"`)
		unread, _, _ := strings.Cut(quoted, `"`)
		if stored != c.stored || unread != c.unread {
			t.Errorf("%s: got %s and the fault %v", c.sent, stored, fault)
		}
	}
	if stored, fault := v.Event("pay").WithLabelTime(`{"time":5}`); stored != `{"time":5}` || fault != nil {
		t.Errorf("a declared event became %s, with the fault %v", stored, fault)
	}
}

func FuzzLabelTime(f *testing.F) {
	e := labelledVersion(f).Event("fraud_label")
	for _, seed := range []string{`{"id":"1","time":5}`, ` {"time":`, `["time",1]`, `{"time"1}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, sent string) {
		stored, _ := e.WithLabelTime(sent)
		if json.Valid([]byte(sent)) != json.Valid([]byte(stored)) {
			t.Errorf("%q became %q", sent, stored)
		}
	})
}
