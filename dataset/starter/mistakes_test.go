package starter

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
)

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

func cycle(values ...string) func(int) string {
	return func(i int) string { return values[i%len(values)] }
}

// testCard returns numbers that payment providers publish for testing.
var testCard = cycle("4242424242424242", "5555 5555 5555 4444", "378282246310005", "6011-1111-1111-1117",
	"4111111111111111")

func TestCardSecretsAreNeitherDeclaredNorSent(t *testing.T) {
	for _, c := range []struct {
		column string
		value  func(int) string
		secret bool
	}{
		{"nummer", testCard, true},
		{"card", cycle("411111******1111", "tok_1", "4242424242424242"), true},
		{"pan", cycle(`"4,242,424,242,424,242"`), true},
		{"CVV2", cycle("737", "012", "7373"), true},
		{"cardSecurityCode", cycle("737"), true},
		{"swipe", cycle(";4242424242424242=30121010000?"), true},
		{"card", cycle("411111******1111"), false},
		{"card", func(i int) string { return fmt.Sprint(4242424242424200 + i) }, false},
		{"merchant", cycle("4242424242424242"), false},
		{"cvc_check", cycle("pass", "fail"), false},
		{"cvv_result", cycle("0", "1", "2"), false},
		{"pin_code", cycle("560001"), false},
	} {
		file := rows("user,"+c.column, 100, func(i int) string { return fmt.Sprintf("u%d,%s", i%7, c.value(i)) })
		d := New(Choices{})
		events, err := d.Read(t.Context(), strings.NewReader(file), dataset.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for e, err := range events.All() {
			if onlyUser := len(e.JSON) == len(`{"user":"u0"}`); err != nil || onlyUser != c.secret {
				t.Fatalf("%s: the import sends %s, %v", c.column, e.JSON, err)
			}
		}
		events.Close()
		if app := checkImport(t, d, file, 100); (len(app.Events[0].Fields) == 1) != c.secret {
			t.Errorf("%s: got the fields %v", c.column, app.Events[0].Fields)
		}
		wantText(t, d.Source(""), "store: declared")
	}
}

func TestCardNumberIsAKeyOnlyByChoice(t *testing.T) {
	row := func(i int) string { return fmt.Sprintf("%s,k%d", testCard(i), i%5) }
	file := rows("card_number,shop", 50, row)
	_, err := New(Choices{}).Read(t.Context(), strings.NewReader(file), dataset.Options{})
	wantText(t, fmt.Sprint(err), `"card_number" holds card numbers`)
	d, _ := draft(t, file, Choices{Entities: []string{"card_number"}})
	wantText(t, fmt.Sprint(d.Warnings), "will store and show unmasked")
	d, _ = draft(t, rows("card_number,card_fingerprint", 50, row), Choices{})
	wantText(t, roles(d), "entities=card_fingerprint omit:card_number")
}

func TestMixedCurrenciesAreScaled(t *testing.T) {
	file := func(header, euro, yen string) string {
		return rows("card,"+header, 1000, func(i int) string {
			if i%10 == 0 {
				return fmt.Sprintf("c%d,%d,%s", i%7, 100*(1+i/10), yen)
			}
			return fmt.Sprintf("c%d,%d,%s", i%7, 1+i/10, euro)
		})
	}
	for _, c := range [][3]string{
		{"currency", "EUR", "jpy"}, {"tx_ccy", "978", "392"}, {"valuta", "EUR", "JPY"}, {"unit", "zł", "¥"},
		{"currency", "Euro", "Yen"},
	} {
		d, app := draft(t, file("amount,"+c[0], c[1], c[2]), Choices{})
		for code, want := range map[string]string{c[1]: "5000", c[2]: "50", "CHF": "<nil>"} {
			checkLive(t, d, fmt.Sprintf(`{"card":"c","amount":5000,%q:%q}`, c[0], code), "[c 5000 "+code+" "+want+"]")
		}
		wantText(t, d.Source(""), `"scaled_amount > 100"`, "sum: payment.scaled_amount", "unknown_currency")
		if strings.Contains(d.Source(""), "payment.amount") || spec.CurrencyField(app.Events[0]) == "" {
			t.Errorf("the app adds up currencies:\n%s", d.Source(""))
		}
	}
	d, _ := draft(t, file("amount,currency", "", "JPY")+"c1,9000,USD\n", Choices{})
	checkLive(t, d, `{"card":"c","amount":7}`, "[c 7 <nil> 7]")

	for _, single := range []string{file("amount,currency", "EUR", "eur"), file("amount_usd,currency", "EUR", "JPY")} {
		if d, _ := draft(t, single, Choices{}); d.currency != nil {
			t.Errorf("one currency is scaled:\n%s", d.Source(""))
		}
	}
	_, err := New(Choices{}).Read(t.Context(), strings.NewReader("card,amount\na,€12.50\na,¥1500\n"), dataset.Options{})
	wantText(t, fmt.Sprint(err), "mixes amounts in € and ¥")
}

func devices(odd string, every int) string {
	return rows("user,device", 1000, func(i int) string {
		if i%every == every-1 {
			return "ann," + odd
		}
		return fmt.Sprint("ann,", 1+i%300)
	})
}

func TestPlaceholdersAreNoKeys(t *testing.T) {
	for odd, every := range map[string]int{
		"Unknown": 900, "(not set)": 900, "-1": 900, "NULL": 900, "0.0.0.0": 900, "noemail@o'brien.example": 5,
		"00000000-0000-0000-0000-000000000000": 900, "0": 5, "99999": 5,
	} {
		d, _ := draft(t, devices(odd, every), Choices{})
		checkLive(t, d, fmt.Sprintf(`{"user":"u","device":%q}`, odd), "[u "+odd+" <nil>]")
		checkLive(t, d, `{"user":"u","device":7}`, "[u 7 7]")
		wantText(t, d.Source(""), "key: device_key", "distinct: event.device_key")
	}
	for _, key := range []string{"0", "guest@hotel.example"} {
		d, _ := draft(t, devices(key, 300), Choices{})
		wantText(t, d.Source(""), "key: device\n")
	}

	d, _ := draft(t, devices("keins", 5), Choices{})
	wantText(t, fmt.Sprint(d.Warnings), `"device" is "keins" in 200 of the rows`)
	d = New(Choices{})
	events, err := d.Read(t.Context(), strings.NewReader(devices("keins", 5)),
		dataset.Options{Options: tabular.Options{Null: []string{"keins"}}})
	if err != nil {
		t.Fatal(err)
	}
	events.Close()
	checkLive(t, d, `{"user":"u","device":"Keins"}`, "[u Keins <nil>]")
}

func TestNumericCodesAreNotAveraged(t *testing.T) {
	for _, c := range []struct{ column, values, want string }{
		{"status", "200 404 500", "category"},
		{"price_type", "1 2 3", "category"},
		{"zip_billing", "10115 80331", "category"},
		{"branche", "5411 5812 7995 4111", "category"},
		{"basket", "536365 536366 536367", "category"},
		{"art", "1 2 3", "input"},
		{"plan", "199 499 950", "input"},
		{"orders_per_country", "1 2 3", "input"},
		{"quantity", "112 347 961", "input average"},
	} {
		value := cycle(strings.Fields(c.values)...)
		d, app := draft(t, rows("user,bad,color,"+c.column, 300, func(i int) string {
			return fmt.Sprintf("u%d,%t,c%d,%s", i%7, i%11 == 0, i%13, value(i))
		}), Choices{Label: "bad"})
		var got []string
		if slices.Contains(app.Models[0].Inputs, c.column+".rate_30d") {
			got = append(got, "category")
		}
		if slices.Contains(app.Models[0].Inputs, c.column) {
			got = append(got, "input")
		}
		if strings.Contains(d.Source(""), "{avg: ") {
			got = append(got, "average")
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.column, got, c.want)
		}
	}
}

func TestAmountAndOwnerAreRequiredIfAlwaysPresent(t *testing.T) {
	file := rows("card,shop,amount", 200, func(i int) string { return fmt.Sprintf("c%d,s%d,2.5", i%7, i%3) })
	for lastRow, refuses := range map[string]bool{"": true, ",s1,\n": false} {
		d, _ := draft(t, file+lastRow, Choices{})
		schema, err := d.schema(d.Source(""), d.Event)
		if err != nil {
			t.Fatal(err)
		}
		for _, event := range []string{`{"card":"c"}`, `{"amount":1}`} {
			if _, fault := schema.Event().Check(event, time.Now()); (fault != nil) != refuses {
				t.Errorf("%s after the row %q: got %v", event, lastRow, fault)
			}
		}
		checkLive(t, d, `{"card":"c","amount":1}`, "[c <nil> 1]")
	}
}

func TestRiskThresholdsRiseWithThePositives(t *testing.T) {
	for percent, want := range map[int][2]string{1: {"0.15", "0.8"}, 14: {"0.62", "0.8"}, 50: {"0.91", "0.95"}} {
		file := rows("user,bad", 100, func(i int) string { return fmt.Sprintf("u%d,%t", i%7, i < percent) })
		d, _ := draft(t, file, Choices{Label: "bad"})
		wantText(t, d.Source(""), "risk >= "+want[0]+", then: review", "risk >= "+want[1]+", then: decline")
	}
}

func TestHighRiskThresholdsGetAWarning(t *testing.T) {
	for percent, want := range map[int]bool{5: false, 14: true} {
		file := rows("user,bad", 2000, func(i int) string { return fmt.Sprintf("u%d,%t", i%7, i%100 < percent) })
		d, _ := draft(t, file, Choices{Label: "bad"})
		if strings.Contains(fmt.Sprint(d.Warnings), "a weak model") != want {
			t.Errorf("%d%% positives: got %q", percent, d.Warnings)
		}
	}
}

func TestFurtherLinesOfAnOrderGetAWarning(t *testing.T) {
	d, _ := draft(t, rows("Name,Email,Total,Lineitem name", 40, func(i int) string {
		return fmt.Sprintf("#%d,b%d@example.com,%s,cup", i/2, i/8, []string{"20.50", ""}[i%2])
	}), Choices{})
	const want = `"Total" is missing in 20 of the rows; if those are further lines of an order, pass --where 'Total!='`
	if !slices.Contains(d.Warnings, want) {
		t.Errorf("got the warnings %q", d.Warnings)
	}
}
