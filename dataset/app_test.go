package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func readAppEvents(t *testing.T, fields, file string, o tabular.Options) (events []AppEvent, err error) {
	t.Helper()
	parsed, err := spec.Parse("{app: a, events: {e: {store: all, fields: {k: string, " + fields +
		"}}}, entities: {x: {key: k, features: {n: {count: e}}}}}")
	schema := &AppSchema{Warn: func(string) {}}
	if err != nil || schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e") != nil {
		t.Fatalf("%s: %v", fields, err)
	}
	set, err := schema.Read(t.Context(), strings.NewReader(file), Options{Options: o})
	if err != nil {
		return nil, err
	}
	defer set.Close()
	for e, err := range set.All() {
		if err != nil {
			return nil, err
		}
		events = append(events, e)
	}
	return events, nil
}

func TestAppEventsKeepOtherColumns(t *testing.T) {
	for _, c := range []struct {
		fields, file string
		options      tabular.Options
		want         string
	}{
		{fields: "i: int, d: double, b: bool, w: time", file: "k;i;d;b;w\n007;1 200;0,5;yes;31.01.2024 09:00 +01:00",
			want: `{"b":true,"d":0.5,"i":1200,"k":"007","w":"2024-01-31T08:00:00Z"}`},
		{fields: "i: int", file: "k,i,n,Card Type,card_type,q,empty,null\na,NaN,1.50,visa,b,\"x\"\"\\\",,NULL",
			want: `{"card_type":"b","card_type_2":"visa","k":"a","n":"1.50","q":"x\"\\"}`},
		{fields: "i: int", file: `{"k":7,"i":"3","s":" x ","a b":null,"o":{"p": [1, NaN]},"big":12345678901234567890}`,
			want: `{"a b":null,"big":12345678901234567890,"i":"3","k":7,"o":{"p":[1,null]},"s":" x "}`},
		{fields: "i: int", file: "k,i,j,secret\na,1,2,s", want: `{"i":2,"i_2":"1","k":"a"}`,
			options: tabular.Options{Map: map[string]string{"i": "j"}, Ignore: []string{"secret"}}},
		{fields: "i: int", file: "k,i\na,1.5", want: `line 2, column i: "1.5" is not a whole number`},
		{fields: "i: int", file: "k,i\na,9223372036854775808", want: "does not fit a 64-bit integer"},
		{fields: "d: double", file: "k,d\na,1e999", want: "does not fit a double"},
		{fields: "i: int", file: "k,i\nNA,1", want: "pass --null NA if it does"},
		{fields: "i: int", file: "k,x\na,\xe9", want: "--encoding"},
		{fields: "i: int", file: "k,x\na," + strings.Repeat("x", 70_000), want: "line 2, column x: the value makes"},
	} {
		events, err := readAppEvents(t, c.fields, c.file, c.options)
		got := fmt.Sprint(err)
		if len(events) == 1 {
			got = events[0].JSON
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%.80q: got %s, want %s", c.file, got, c.want)
		}
	}
}

// Otherwise a file would count as changed once a later version declares its columns.
func TestAppContentIgnoresDeclarationsAndFormat(t *testing.T) {
	const (
		typed = "i: int, d: double, b: bool, w: time"
		csv   = "k,i,d,b,w\na,10,1.0,0,2024-01-31 09:00:00"
		// Clusters store this hash.
		want = -3641790925534290350
	)
	for _, c := range []struct {
		fields, file string
		same         bool
	}{
		{"z: int", csv, true}, {typed, csv, true},
		{"z: int", `{"w":"2024-01-31T10:00:00+01:00","k":"a","i":10,"d":1,"b":false,"none":null}`, true},
		{"z: int", strings.Replace(csv, "10", "1", 1), false}, {typed, strings.Replace(csv, "10,1.0", "1,10", 1), false},
	} {
		events, err := readAppEvents(t, c.fields, c.file, tabular.Options{})
		if err != nil || (events[0].Content == want) != c.same {
			t.Errorf("%s as %s: %+v, %v", c.file, c.fields, events, err)
		}
	}
}

func TestAppTotalRowWithoutTime(t *testing.T) {
	for rows, want := range map[string]string{
		"a,1,0.1\nb,2,0.2\nTotal,3,":    "2 <nil>",
		"a,1,0.1\nb,2,0.2\nSumme:,,0.3": "2 <nil>",
		"a,1,0.1\nb,2,0.2\nTotal,3,0.7": `line 4, column i: "3" is the sum of the rows above (this looks like a total row`,
		"a,1,0.1\nb,2,0.2\nTotal,5,0.5": "3 <nil>",
		"a,1,0.1\nb,2,0.2\nc,3,0.3":     "3 <nil>",
	} {
		events, err := readAppEvents(t, "i: int, d: double", "k,i,d\n"+rows, tabular.Options{})
		if got := fmt.Sprint(len(events), err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", rows, got, want)
		}
	}
}

func TestRoundedKeyIsBadInEveryFormat(t *testing.T) {
	for file, fields := range map[string]string{
		`{"k":1.23457e15}`: "i: int", `{"k":"1,23457E+15"}`: "i: int",
		strings.Repeat(`{"k":1234570000000000}`+"\n", 2): "i: int",
		"k,items\na,5.01235E+12":                         "items: [string]",
	} {
		_, err := readAppEvents(t, fields, file, tabular.Options{})
		if !strings.Contains(fmt.Sprint(err), "has rounded") {
			t.Errorf("%s: got %v", file, err)
		}
	}
}

func TestLabelFilesNeverDefaultToTrue(t *testing.T) {
	parsed, err := spec.Parse("{app: a, events: {e: {fields: {k: string}, id: k}}, labels: {bad: {of: e}}, " +
		"entities: {x: {key: k, features: {n: {count: e}}}}}")
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"id\n1":                    `{"id":"1"}`,
		"id,is_bad\n1,0\n2,1":      `{"id":"1","value":false}{"id":"2","value":true}`,
		"id,Bad\n1,no":             `{"id":"1","value":false}`,
		"id,label\n1,genuine":      `{"id":"1","value":false}`,
		"id,value\n1,\n2,NA\n3,no": `{"id":"3","value":false}`,
		"id,verdict\n1,fine": "no column for the label's value; found: id, verdict; pass --map value=COLUMN, or " +
			"--set value=true if every row is true",
	} {
		schema := &AppSchema{Warn: func(string) {}}
		if err := schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "bad_label"); err != nil {
			t.Fatal(err)
		}
		got := ""
		if set, err := schema.Read(t.Context(), strings.NewReader(file), Options{}); err != nil {
			got = err.Error()
		} else {
			for e, err := range set.All() {
				if err != nil {
					t.Fatal(err)
				}
				got += e.JSON
			}
			set.Close()
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", file, got, want)
		}
	}
}
