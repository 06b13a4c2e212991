package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/dataset/tabular"
)

// payments is a file with more columns. want is its amounts in brackets, or a part of the error.
type payments struct {
	columns, rows, want string
	o                   Options
}

func (p payments) file() string {
	lines := []string{"id,time,account,merchant," + p.columns}
	for i, row := range strings.Split(p.rows, "|") {
		lines = append(lines, fmt.Sprintf("%d,2023-05-17,a,m,%s", i, row))
	}
	return strings.Join(lines, "\n")
}

func showAmount(t Transaction) string { return fmt.Sprint(t.Cents, t.Currency) }

func checkPayments(t *testing.T, tests []payments) {
	t.Helper()
	for _, p := range tests {
		if got := describe(t, ReadTransactions, p.file(), p.o, showAmount); !strings.Contains(got, p.want) {
			t.Errorf("%s %s: got %s, want %s", p.columns, p.rows, got, p.want)
		}
	}
}

func amountFrom(column string) Options {
	return Options{Options: tabular.Options{Map: map[string]string{"amount": column}}}
}

func ignoring(column string) Options {
	return Options{Options: tabular.Options{Ignore: []string{column}}}
}

func where(condition string) Options {
	return Options{Options: tabular.Options{Where: []string{condition}}}
}

func TestUnitsAndCurrencies(t *testing.T) {
	checkPayments(t, []payments{
		{"Amount (in paise),currency", "1250,INR", "[1250INR]", Options{}},
		{"Amount (EUR cents)", "1250", "[1250EUR]", Options{}},
		{"Amount [€]", "12.5", "[1250EUR]", Options{}},
		{"Amount (¥)", "1500", "--set currency", Options{}},
		{"Amount (¥),currency", "1500,JPY", "[1500JPY]", Options{}},
		{"Amount ($)", "15", "[1500]", Options{}},
		{"Amount (thousands)", "15", "--amount-unit", Options{}},
		{"amount,exponent", "15,2", "--amount-unit", Options{}},
		{"amount,currency", "12.5,978|1500,392|1,36", "[1250EUR 1500JPY 100AUD]", Options{}},
		{"amount,currency", `"1,500",JPY|300,JPY`, "[1500JPY 300JPY]", Options{}},
		{"amount,currency", "1.250,KWD|12.000,KWD", "[1250KWD 12000KWD]", Options{}},
		{"amount,currency", "1.250,USD", "--decimal", Options{}},
		{"amount,currency", "5,usd", "[500USD]", Options{}},
		{"amount,currency,Net Amount,Net Currency", "1500,JPY,10.02,USD", "[1002USD]", amountFrom("Net Amount")},
		{"amount,currency,Net Amount,Net Currency", "1500,JPY,10.02,USD", "[1500JPY]", Options{}},
		{"amount,Card Currency", "1500,JPY", "--map 'currency=Card Currency'", Options{}},
		{"amount,Card Currency", "15,JPY", "[1500]", ignoring("Card Currency")},
		{"amount,Currency Rate", "15,1.1", "[1500]", Options{}},
		{"amount,currency,livemode", "500,isk,true|5,mga,true|500,huf,true", "[5ISK 500MGA 500HUF]",
			Options{AmountUnit: "minor"}},
		{"amount,currency,pspReference", "500,CLP,a|5,IDR,b", "[5CLP 500IDR]", Options{AmountUnit: "minor"}},
		{"amount,currency,pspReference", "500.00,CLP,a|5.00,IDR,b", "[500CLP 500IDR]", Options{}},
	})
}

func TestAmountsOfAPIs(t *testing.T) {
	const iso = `"time":"2023-05-17",`
	for _, test := range []struct{ members, column, want string }{
		{iso + `"id":"1","amount":12,"currency":"USD"`, "amount", "[1200USD]"},
		{iso + `"id":"ch_1","amount":1250`, "amount", "--amount-unit"},
		{iso + `"id":"ch_1","amount":12.00`, "amount", "[1200]"},
		{`"created":1684333800,"id":"1","amount":1250,"currency":"usd"`, "amount", "--amount-unit"},
		{`"created":1684333800,"id":"1","amount":1250,"currency":"jpy"`, "amount", "[1250JPY]"},
		{iso + `"id":"1","amount":{"value":1250,"currency":"EUR"}`, "amount.value", "--amount-unit"},
		{iso + `"id":"1","amount":{"value":"1500","currencyCode":"JPY"}`, "amount.value", "[1500JPY]"},
		{iso + `"id":"1","amount_money":{"amount":1250,"currency":"USD"}`, "amount_money.amount", "--amount-unit"},
	} {
		file := `{"account":"a","merchant":"m",` + test.members + "}"
		got := describe(t, ReadTransactions, file, amountFrom(test.column), showAmount)
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s, want %s", file, got, test.want)
		}
	}
}

func TestDirection(t *testing.T) {
	merchantFromShop := Options{Options: tabular.Options{Map: map[string]string{"merchant": "shop"}}}
	checkPayments(t, []payments{
		{"amount", "-15|-4|2000|0.1", "--charges negative", Options{}},
		{"amount", "1 DR|2 CR|3", "[100 -200 300]", Options{}},
		{"amount", "1 DR|2", "marked DR", Options{}},
		{"amount", "1 DR|2", "[100 -200]", Options{Charges: "negative"}},
		{"Debit,Credit", "1,|,2|3,0.00", "[100 -200 300]", Options{}},
		{"Paid out,Paid in", "-1,|,2|-3,|4,", "[100 -200 300 -400]", Options{}},
		{"Debit,Credit", "1,|,-2", "[100 -200]", amountFrom("Credit+Debit")},
		{"Debit,Credit", "1,|,2", "[100 -200]", amountFrom("Debit")},
		{"Gross Debit (GC),Gross Credit (GC)", "1,|,2", "[-100 200]", amountFrom("Gross Credit (GC)")},
		{"Uit,Bij", "1,|,2", "[100 -200]", amountFrom("Uit+Bij")},
		{"Value,Code", "1,EUR", "[100EUR]", amountFrom("Value+Code")},
		{"Debit,Credit", "1,2", "both a debit and a credit", Options{}},
		{"Debit,Credit", ",", "missing", Options{}},
		{"amount,Transaction Type", "1,debit|1,Credit", "[100 -100]", Options{}},
		{"amount,type", "1,debit|1,credit", "[100 100]", ignoring("type")},
		{"amount,type", "1,debit|1,credit", "[100 -100]", Options{Charges: "positive"}},
		{"amount,type", "1,credit|2,credit|3,debit", "--charges credit", Options{}},
		{"amount,type", "1,credit|2,credit|3,debit", "[100 200 -300]", Options{Charges: "credit"}},
		{"amount,type", "1,credit|2,credit|-3,debit", "[100 200 -300]", Options{Charges: "positive"}},
		{"amount,type", "-1,DEBIT|-2,CHECK|3,CREDIT|4,INT", "[100 200 -300 -400]", Options{}},
		{"amount,type", "1,online|2,Credit Card|3,Payment Refund|-4,Return|-5,Refund", "[100 200 -300 -400 -500]", Options{}},
		{"amount,type", "1,charge|-1,payout", "--where 'type!=payout'", Options{}},
		{"amount,type", "1,charge|-1,stripe_fee", "would be a refund", Options{}},
		{"amount,type", "1,purchase|9,Deposit", "would be a charge", Options{}},
		{"amount,type", "1,Chargeback Reversal", "--ignore type", Options{}},
		{"amount,Record Type", "1,Received|1,Settled|2,Refused", "--where", Options{}},
		{"amount,Record Type", "1,Received|1,Settled|2,Refused", "[100]", where("Record Type!=Received")},
		{"amount,type", "1,Sale|2,Retoure", "not a known type", Options{}},
		{"amount,type", "1,1|2,20", "not a known type", Options{}},
		{"amount,type", "1,Sale|2,Retoure", "[100 -200]", Options{RefundIf: []string{"type=Retoure"}}},
		{"amount,type", "1,Sale|2,Retoure", `some have "Retoure"`, Options{RefundIf: []string{"type=Retour"}}},
		{"amount,type", "1,Sale|-2,Retoure", "[100 -200]", Options{Charges: "positive"}},
		{"amount,type", "1,Sale|2,|3,Credit Note", "[100 200 -300]", Options{}},
		{"amount,type", "1,Payment|2,Payment|-3,Bill Payment", "has a negative amount", Options{}},
		{"amount,type", "1,General Authorization|1,Payment", "neither", Options{}},
		{"amount,type", "1,Sale|2,Refund", "which has type=Sale|Refund", where("type=Purchase")},
		{"amount,Balance (EUR)", "9,9|9,18|-1,17", "bank statement", Options{}},
		{"amount,Balance", "9,9|9,18|-1,17", "[900 900 -100]", Options{Charges: "positive"}},
		{"amount,shop", "9,x|9,x|9,y|-1,z|-2,w", "no positive amount", merchantFromShop},
		{"amount,shop", "9,x|9,x|9,y|-1,z|-2,y", "[900 900 900 -100 -200]", merchantFromShop},
		{"amount,type", "1,P|2,R", "--refund-if", Options{}},
		{"amount,type", "1,P|2,R", "[100 -200]", Options{RefundIf: []string{"type=R"}}},
		{"amount,S/H", "1,S|2,H", "[100 -200]", Options{RefundIf: []string{"S/H=H"}}},
		{"amount,CdtDbtInd", "1,DBIT|2,CRDT", "[100 -200]", Options{}},
		{"amount,direction", "1,left", "--ignore direction", Options{}},
		{"amount,is_refund", "1,false|2,true", "[100 -200]", Options{}},
		{"amount,Balance Impact", "1,Credit|2,Credit|-3,Debit|-4,Memo", "[100 200 -300]", Options{}},
	})
}

func TestStatus(t *testing.T) {
	checkPayments(t, []payments{
		{"amount,Status", "1,Paid|,Failed|3,pending|4,COMPLETED|5,requires_capture|6,", "[100 400 600]", Options{}},
		{"amount,Status", "1,Paid|2,Failed", "[100 200]", ignoring("Status")},
		{"amount,Status", "1,Paid|2,Failed|3,X", "[200 300]", where("Status=Failed|X")},
		{"amount,Status", "1,Paid|2,Failed|3,X", "[100]", where("Status!=X")},
		{"amount,Status", "1,X", "--where 'Status=A|B'", Options{}},
		{"amount,Status", "1,not paid", "not a known status", Options{}},
		{"amount,State,Address Status", "1,OK,failed|2,NY,|3,DECLINED,", "[100 200]", Options{}},
		{"amount,success,is_declined", "1,true,0|2,false,0|3,true,1", "[100]", Options{}},
		{"amount,Status", "1,Refunded", "--refund-if Status=Refunded", Options{}},
		{"amount,Status", "1,Paid|2,Refunded", "[100 -200]", Options{RefundIf: []string{"Status=Refunded"}}},
		{"amount,refund_id", "1,r1", "--refund-if 'refund_id!='", Options{}},
		{"amount,Status,Amount Refunded", "5,Refunded,5|3,Paid,1|2,Paid,0.00", "[500 -500 300 -100 200]", Options{}},
		{"amount,amount_refunded,Refunded date (UTC)", "5,5,2023-05-18|3,,", "[500 300 -500]", Options{}},
		{"amount,Amount Refunded", "5,6", "more than the amount", Options{}},
		{"amount,Amount Refunded", "5,5|-5,0", "count twice", Options{}},
		{"amount,Amount Refunded", "5,5|-5,0", "[500 -500]", ignoring("Amount Refunded")},
		{"Refund Amount", "5", "may be refunds", amountFrom("Refund Amount")},
		{"currency,Amount Refunded,Net,Net Currency", "JPY,1,9,USD", "another currency", amountFrom("Net")},
	})
}

func TestSummary(t *testing.T) {
	// More distinct amounts than are counted in memory, in descending order.
	const n = maxPendingAmounts + 2
	var rows strings.Builder
	rows.WriteString("9,EUR,failed,|7,XXX,,|1,EUR,,|2,EUR,,1|1000000000000,JPY,,")
	for i := range n {
		fmt.Fprintf(&rows, "|%d,KRW,,", n-i)
	}
	o := where("currency!=XXX")
	o.Totals = true
	file := payments{columns: "amount,currency,status,amount refunded", rows: rows.String()}.file()
	s, err := ReadTransactions(t.Context(), strings.NewReader(file), o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var lines []int
	for _, row := range s.Preview {
		lines = append(lines, row.Line)
	}
	const want = "65543 65542 1 map[status=failed:1] [4 5 5 6 7] [{EUR charge 2 3.00 1.50 300 150} " +
		"{EUR refund 1 1.00 1.00 100 100} {JPY charge 1 1000000000000 1000000000000 1000000000000 1000000000000} " +
		"{KRW charge 65538 2147647491 32770 2147647491 32770}]"
	if got := fmt.Sprint(s.Rows, s.Len, s.Filtered, s.Unpaid, lines, s.Totals); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
