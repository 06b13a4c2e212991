package dataset

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/dataset/tabular"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// describe returns the rows of a file as text, or its error.
func describe[T any](t *testing.T, read Reader[T], file string, o Options, show func(T) string) string {
	s, err := read(t.Context(), strings.NewReader(file), o)
	if err != nil {
		return err.Error()
	}
	defer s.Close()
	var rows []string
	for row, err := range s.All() {
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, show(row))
	}
	return fmt.Sprint(rows)
}

func TestMoney(t *testing.T) {
	for _, test := range []struct {
		columns, rows, want string
		o                   Options
	}{
		{"amount", "19.99|57.159999|0|-3|€2", "[1999 5716 0 -300 200EUR]", Options{}},
		{"amount,currency", "500,jpy|1.234,KWD|1.5,USD", "[500JPY 1234KWD 150USD]", Options{}},
		{"Amount (JPY)", "500", "[500JPY]", Options{}},
		{"amount_cents", "500", "[500]", Options{}},
		{"amount", "500", "[500]", Options{AmountUnit: "minor"}},
		{"amount", "1.005|2.5", "--round", Options{}},
		{"amount", "1.005|2.5", "[101 250]", Options{Round: true}},
		{"amount", "-1|-2|3", "--charges", Options{}},
		{"amount", "-1|-2|3", "[100 200 -300]", Options{Charges: "negative"}},
		{"amount", "１，２１２．５０|－３", "[121250 -300]", Options{}},
		{"amount", "¥500", "--set currency", Options{}},
		{"amount,currency", "€5,USD", "is in EUR", Options{}},
		{"amount,object,created", "1250,charge,1", "--amount-unit", Options{}},
		{"amount,object,created", "1250,charge,1", "[1250]", Options{AmountUnit: "minor"}},
		{"amount", "1e999", "limit", Options{}},
	} {
		file := "id,time,account,merchant," + test.columns
		for i, row := range strings.Split(test.rows, "|") {
			file += fmt.Sprintf("\n%d,2023-05-17,a,m,%s", i, row)
		}
		got := describe(t, ReadTransactions, file, test.o, func(t Transaction) string {
			return fmt.Sprint(t.Cents, t.Currency)
		})
		if !strings.Contains(got, test.want) {
			t.Errorf("%s %s: got %s, want %s", test.columns, test.rows, got, test.want)
		}
	}
}

func TestStripeDashboardColumns(t *testing.T) {
	const file = "id,Created date (UTC),Amount,Amount Refunded,Customer ID,Merchant\nch_1,2023-05-17 14:30,12.50,0,c,m"
	got := describe(t, ReadTransactions, file, Options{}, func(t Transaction) string { return fmt.Sprint(t.Cents) })
	if got != "[1250]" {
		t.Error(got)
	}
}

func TestRatingOrderAndRepeats(t *testing.T) {
	const file = "user,item,stars,date\n1,1,5,2023-01-02\n10,1,5,2023-01-01\n9,10,5,2023-01-01\n9,2,5,2023-01-01\n"
	for extra, want := range map[string]string{
		"9,2,5.0,1 Jan 2023": "[10/1 9/10 9/2 1/1]", "9,2,4,2023-01-01": "as line 5", "1,1,5,2999-01-01": "future",
	} {
		got := describe(t, ReadRatings, file+extra, Options{}, func(r Rating) string { return r.User + "/" + r.Product })
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", extra, got, want)
		}
	}
}

func TestTransactionsWithEqualTimesStayInFileOrder(t *testing.T) {
	const file = "id,time,account,merchant,amount\nz,2023-01-02,a,m,1\n10,2023-01-02,c,m,1\nq,2023-01-01,a,m,1\n" +
		"9,2023-01-02,b,m,1\n"
	got := describe(t, ReadTransactions, file, Options{}, func(t Transaction) string { return t.ID })
	if got != "[q z 10 9]" {
		t.Errorf("got %s", got)
	}
}

func TestTimelineDelaysLabels(t *testing.T) {
	s, err := FromStream("", strings.NewReader("id,time,account,merchant,amount,fraud\n"+
		"c,2023-01-09,a,m,1,no\nb,2023-01-05,a,m,1,\na,2023-01-01,a,m,1,yes\n"), ReadTransactions)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for delay, want := range map[time.Duration]string{
		DefaultLabelDelay: "a1 b5 label:a8 c9 label:c10 ", 0: "a1 label:a1 b5 c9 label:c9 ",
	} {
		got := ""
		for step, err := range Timeline(s, delay, s.Last.AddDate(0, 0, 1)) {
			if err != nil {
				t.Fatal(err)
			}
			if step.Label {
				got += "label:"
			}
			got += fmt.Sprint(step.ID, step.At.Day(), " ")
		}
		if got != want {
			t.Errorf("delay %v: got %s", delay, got)
		}
	}
}

func TestEventFields(t *testing.T) {
	at := time.Date(2023, 5, 17, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		file, want string
		message    proto.Message
		schema     Schema
	}{
		{"key,Merchant ID,charged at,fraud\nk,007,17 May 2023,yes", "[true]",
			&accountv1.Labelled{Merchant: "007", ChargedAtMicros: at.UnixMicro(), Fraud: true}, Schema{}},
		{`{"key":1,"time":"2023-05-17","outcome":"folded","seq":9007199254740993,"headers":{"a":"b"}}`, "[true]",
			&granaryv1.HistoryRecord{
				Time: timestamppb.New(at), Outcome: granaryv1.RecordOutcome_RECORD_OUTCOME_FOLDED, Seq: 1<<53 + 1,
				Headers: map[string]string{"a": "b"},
			}, Schema{}},
		{"key,hours\nk,1|2\nk,\"[1,2]\"", "[true true]", &accountv1.Account{Hours: []uint32{1, 2}}, Schema{}},
		{"key,cents\nk,1.15", "[true]",
			&accountv1.Account{Cents: 115}, Schema{Multiply: map[string]string{"cents": "100"}}},
		{"key,cents\nk,1.15", "whole number", &accountv1.Account{}, Schema{}},
		{"key,count\nk,-1", "line 2, column count", &accountv1.Account{}, Schema{}},
		{"key,count\nk,NaN", "--missing", &accountv1.Account{}, Schema{}},
		{"key,count\nk,NaN", "[]", &accountv1.Account{}, Schema{Missing: "skip"}},
		{"key,count\nk,NaN", "[true]", &accountv1.Account{}, Schema{Missing: "zero"}},
		{"key,other\nk,1", "no column matches", &accountv1.Account{}, Schema{}},
	} {
		test.schema.Message = test.message.ProtoReflect().Descriptor()
		got := describe(t, test.schema.Read, test.file, Options{}, func(e Event) string {
			m := test.message.ProtoReflect().New().Interface()
			return fmt.Sprint(proto.Unmarshal(e.Payload, m) == nil && proto.Equal(m, test.message))
		})
		if !strings.Contains(got, test.want) {
			t.Errorf("%q: got %s, want %s", test.file, got, test.want)
		}
	}
}

// FuzzRead checks that every row of any file is either rejected or valid and in order.
func FuzzRead(f *testing.F) {
	f.Add("id;time;account;merchant;amount;key\n", "1;3/14/23 2:30 PM +02;\"a\";1.0;(1.234,50 €);k\n2;1684333800;a;m;1;")
	f.Add("", `{"id":1,"time":"17 May 2023","account":"a","merchant":"m","amount":1e2,"key":1,"effects":[{}],"seq":2}`)
	f.Add("id,time,tz,account,merchant,debit,credit,type,status,amount refunded\n",
		"1,2023-05-17,PDT,a,m,2,,sale,paid,1\n2,2023-05-17,CET,a,m,,3 CR,refund,failed,")
	schema := Schema{Message: new(granaryv1.HistoryRecord).ProtoReflect().Descriptor()}
	f.Fuzz(func(t *testing.T, header, rows string) {
		var rejects tabular.Rejects
		o := Options{Reject: rejects.Add, Round: true, Totals: true}
		s, err := ReadTransactions(t.Context(), strings.NewReader(header+rows), o)
		describe(t, schema.Read, header+rows, o, func(Event) string { return "" })
		if err != nil {
			return
		}
		previous := time.Unix(0, 0)
		for tx, err := range s.All() {
			if err != nil {
				t.Fatal(err)
			}
			if tx.Time.Before(previous) || tx.Account == "" || max(tx.Cents, -tx.Cents) > maxCents {
				t.Errorf("accepted %+v", tx)
			}
			previous = tx.Time
		}
		if err := rejects.Write(io.Discard, s.Table); err != nil {
			t.Error(err)
		}
	})
}
