package rule

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"cel.dev/cel-go/cel"

	"github.com/granary-dev/granary/internal/excerpt"
)

type testTable struct {
	keys []string
	rows map[string]map[string]any
}

func (t testTable) Keys() []string { return t.keys }

func (t testTable) Len() int { return len(t.keys) }

func (t testTable) Accepts(string) bool { return true }

func (t testTable) Lookup(key string) (map[string]any, bool) {
	row, found := t.rows[key]
	return row, found
}

// payload returns a variable of each kind.
var payload = sync.OnceValues(func() (variables []Variable, values []any) {
	add := func(v Variable, value any) { variables, values = append(variables, v), append(values, value) }
	addAll := func(t *cel.Type, named map[string]any) {
		for _, name := range slices.Sorted(maps.Keys(named)) {
			add(Variable{Name: name, Type: t}, named[name])
		}
	}
	addAll(cel.IntType, map[string]any{"n": int64(2), "math": int64(-3), "max": int64(math.MaxInt64), "over": 2e19})
	addAll(cel.DoubleType, map[string]any{"x": 2.5, "two": 2.0, "card.spend": 7.0})
	addAll(cel.StringType, map[string]any{"email": "Ada@Example.com", "ip": "203.0.113.9", "sets": "abc", "lists": "l",
		"strings": "s", "none": nil, "cut": Prefix("abc"), "lost": Unusable{}, "any": Unknown{},
		"long": strings.Repeat("a", 60_000)})
	addAll(cel.ListType(cel.StringType), map[string]any{"tags": []any{"b", "a", "b"}, "cuts": []any{Prefix("abc"), "x"}})
	addAll(cel.ListType(cel.IntType), map[string]any{"ns": []any{int64(3), int64(1), int64(2)}, "absent": nil,
		"many": slices.Repeat([]any{int64(1000)}, 10_000)})
	addAll(cel.ListType(cel.DoubleType), map[string]any{"xs": []any{0.5, 2.0}, "empty": []any{}})
	members := []Variable{{Name: "sku", Type: cel.StringType}, {Name: "cents", Type: cel.IntType}}
	gift := map[string]any{"sku": "gift", "cents": int64(5)}
	add(Variable{Name: "items", Members: members}, []any{map[string]any{"cents": int64(7)}, gift})
	add(TableVariable("lists.goods", members),
		testTable{[]string{"a", "b"}, map[string]map[string]any{"a": gift, "b": nil}})
	add(TableVariable("lists.down", members), nil)
	add(TableVariable("lists.names", nil), testTable{keys: slices.Repeat([]string{"Charles Babbage"}, 800)})
	add(TableVariable("lists.huge", nil), testTable{keys: make([]string, 500_000)})
	return variables, values
})

// overLimit stands for a null with the flag exceeded.
type overLimit struct{}

func outcome(e *Expression, budget *Budget) any {
	_, values := payload()
	value, exceeded := e.EvaluateChecked(values, budget)
	if value == nil && exceeded {
		return overLimit{}
	}
	return value
}

// expect reviews, stores and runs expressions, with the budget of the smallest event.
func expect(t *testing.T, want any, sources ...string) {
	t.Helper()
	variables, _ := payload()
	for _, source := range sources {
		r, fault := Review(source, variables)
		if fault != nil {
			t.Errorf("%s: %v", source, fault)
			continue
		}
		text := Canonical(source, r.Divisions...)
		e, fault := NewExpression(text, variables)
		if fault != nil || Canonical(text) != text || !e.Type.IsExactType(r.Type) || e.Extended != r.Extended {
			t.Errorf("%s: differs when stored as %s: %v", source, text, fault)
		} else if got := outcome(e, &Budget{}); got != want {
			t.Errorf("%s: got %#v, want %#v", source, got, want)
		}
	}
}

func TestFunctions(t *testing.T) {
	expect(t, "example.com", `email.lowerAscii().split('@')[1]`, `email.substring(email.indexOf('@') + 1).lowerAscii()`)
	expect(t, "203.0.113.0/24", `subnet(ip, 24)`, `subnet('::ffff:' + ip, 24, 48)`, `string(cidr(ip + '/24').masked())`)
	expect(t, "2001:db8:1::/48", `subnet('2001:DB8:1:2::1', 48)`, `subnet('2001:db8:1::1%eth0', 24, 48)`)
	expect(t, "9223372036854775807 2.5", `'%d %.1f'.format([max, x])`)
	expect(t, 0.75, `similarity('café', 'cafe')`)
	expect(t, 0.0, `empty.sum()`, `similarity('', email)`, `distance_km(1, 180, 1, -180)`)
	expect(t, true, `similarity('', '') == 1`, `tags.distinct().sort().join('-') == 'a-b'`, `ns.sum() == 6`,
		`[ns, ns].flatten().slice(2, 4).reverse() == [3, 2]`, `email.replace('a', 'oo', 1).startsWith('Adoo@Exa')`,
		`cidr('203.0.0.0/8').containsIP(ip)`, `int(distance_km(48.8566, 2.3522, 51.5074, -0.1278)) == 343`,
		`size(many.slice(0, 150)) == 150`, `size(lists.range(150).distinct()) == 150`)
	expect(t, nil, `subnet(email, 24)`, `subnet(ip, 33)`, `subnet(none, 8)`, `ip(email).family()`, `ip.split('@')[1]`,
		`math.sqrt(math) != 1`, `math.least(empty)`, `distance_km(89 + n, 0, 0, 0)`, `email.substring(99)`, `absent.sum()`)
}

func TestFieldsMayBeNamedLikeLibraries(t *testing.T) {
	expect(t, true, `math.abs(math) == 3`, `sets.contains('b') && sets.contains([sets], ['abc'])`,
		`ip(ip).family() == 4 && ip.isCanonical(ip) && ip.startsWith('2')`, `strings.quote(strings.trim()) == '"s"'`,
		`lists.range(lists.size()) == [0] && !(lists in lists.goods)`)
}

func TestNumbersMix(t *testing.T) {
	expect(t, true, `n == two`, `x != 2`, `n in xs`, `two in ns`, `two in [1, 2]`, `!(x in [2, 3])`, `n in [2.0, 3]`,
		`[n] == [two]`, `ns[two] == 2`, `{2: true}[two]`, `two in {2: 1}`, `sets.intersects(ns, xs)`, `x % 2 == 0.5`,
		`[x, n, 1].sort() == [1, 2, 2.5]`, `email.charAt(4 / n) == 'a'`, `math.bitAnd(two, 3) == 2`, `{1: n} == {1: two}`,
		`timestamp(two) == timestamp(n)`, `math.floor(max * 1.0) > 0`, `[1, x][0] / n != 0`)
	expect(t, 2.0, `n > 0 ? n : x`, `n < 0 ? 1 / n : 2`, `[n, x][0]`, `{'a': 1, 'b': 1.5}['a'] * n`, `(ns + xs)[2]`,
		`(n > 0 ? ns : xs)[2]`, `math.least(x, n, 7)`, `math.greatest(xs)`, `math.round(n)`, `[0.5, 1, 0.5].sum()`,
		`ns.map(v, v / 3).sum()`, `(n > 0 ? {'a': n} : {'a': x})['a']`)
	expect(t, nil, `ns[x]`, `email.charAt(x)`)
}

func TestLoops(t *testing.T) {
	expect(t, true, `items.exists(i, i.sku.startsWith('gift'))`, `items.exists_one(i, has(i.sku))`, `empty.all(v, false)`,
		`ns.all(n, ns.exists(m, n + m == 4))`, `ns.all(v, [v + 9].all(v, v > 9) && v < 9)`, `!has(items[5].sku)`,
		`items.all(card, card.cents > 1) && card.spend == 7`, `ns.map(v, v > 1, v * 2) == [6, 4]`,
		`items.sortBy(i, i.cents)[0].sku == 'gift'`, `lists.range(50).sortBy(i, i % 2).slice(0, 3) == [0, 2, 4]`,
		`!items.all(i, i.sku == 'x')`, `size((items + items).distinct()) == 2`, `!tags.exists_one(v, v == 'b')`,
		`lists.range(size(xs)).exists(i, xs[i] > ns[i])`)
	expect(t, int64(5), `items.filter(i, has(i.sku)).map(i, i.cents).sum()`, `items[1].cents`)
	expect(t, nil, `items.exists(i, i.sku == 'x')`, `size(items.map(i, i.sku))`, `size(items.filter(i, i.sku != ''))`,
		`absent.all(v, true)`, `dyn({n: 1, 3: 1}).map(k, k)[0]`)
}

func TestTables(t *testing.T) {
	expect(t, true, `'b' in lists.goods`, `lists.goods['a'].cents == 5`, `has(lists.goods['a'].sku)`,
		`has(lists.goods['b'])`, `tags.all(k, k in lists.goods)`, `lists.goods.map(k, k + k) == ['aa', 'bb']`)
	expect(t, false, `ip in lists.goods`, `has(lists.goods['b'].sku)`, `has(lists.goods[ip].sku)`,
		`has(lists.goods[none].sku)`, `lists.names.exists(name, similarity(name, email) > 0.9)`)
	expect(t, nil, `lists.goods[ip].sku != 'x'`, `lists.goods['b'].sku`, `none in lists.goods`)
	expect(t, overLimit{}, `ip in lists.down`, `has(lists.down[ip].sku)`, `lists.down.all(k, true)`, `cut in lists.goods`,
		`has(lists.goods[lost].sku)`, `lists.huge.exists(k, true)`)
}

func TestInexactValues(t *testing.T) {
	expect(t, true, `cuts.exists(c, c.endsWith('x'))`, `size(cuts.filter(c, c != 'x')) == 1`, `cuts.reverse()[0] == 'x'`,
		`[max, max, n].sum() > 1000`, `math.abs(n - over) > 1000`, `math.abs(-max - 1) > 0`, `math.sqrt(over) > 1000`,
		`math.least(over, n) == 2`, `math.greatest(over, over, x) > 1000`, `math.round(over / 100) > 1000`,
		`(n > 0 ? over : x) > 1000`, `over != x`, `tags.exists(v, v == 'a' || v == any)`)
	expect(t, overLimit{}, `cut.lowerAscii()`, `similarity(cut, '')`, `cuts.join()`, `size(cuts.distinct())`,
		`cuts.sort()[0]`, `sets.contains(tags, cuts)`, `cuts.exists(c, c == 'abc')`, `'%s'.format([cut])`, `lost.trim()`,
		`email.replace('a', cut)`, `cut.reverse()`, `over in xs`, `math.bitAnd(over, 1)`, `[over, n].sort()[0]`)
	expect(t, Unknown{}, `any.trim()`, `tags.exists(v, v == any)`, `size(tags.map(v, any))`, `has(lists.goods[any].sku)`)
}

func TestExtendedWorkIsBounded(t *testing.T) {
	variables, values := payload()
	sources := []string{`size(lists.range(max))`, `size(many.distinct())`, `long.replace('', long)`,
		`long.split('').join(long)`, `similarity(long, long)`, `long.indexOf(long)`, `'%x%x'.format([long, long])`,
		`sets.contains(many, many)`, `size([n]` + strings.Repeat(`.map(a, dyn([a, a, a]))`, 50) + `)`,
		`size([email]` + strings.Repeat(`.map(a, a + a)`, 50) + `)`}
	for _, body := range []string{`false`, `many != many`, `[many, [over]] == [many]`, `{long: 1}[long] == 0`,
		`1e308 % 3e-308 < 0`, `double('4e-32' + string(n)) < 0`, `max * 1.0 < 0`, `long.replace('a', long) == ''`,
		`distance_km(a, b, 0, 0) < 0`, `subnet(ip, 24) == ''`, `ip(email).isLoopback()`, `long in lists.goods`,
		`items.exists(i, i.cents < 0)`, `items != items`, `many.sort()[0] < 0`, `'%.99f'.format([1e308]) == ''`,
		`timestamp(email) < timestamp(0)`, `ns[a] < 0`, `similarity(email, ip) < 0`, `size(long.split('')) < 0`} {
		sources = append(sources, `many.exists(a, many.exists(b, `+body+`))`)
	}
	for _, source := range sources {
		e, fault := NewExpression(source, variables)
		if fault != nil {
			t.Fatalf("%s: %v", source, fault)
		}
		t.Run(excerpt.Of(strings.TrimPrefix(source, "many.exists(a, many.exists(b, ")), func(t *testing.T) {
			budget := NewBudget(values)
			for range 256 {
				if got := outcome(e, &budget); got != (overLimit{}) {
					t.Fatalf("got %.20v", got)
				}
			}
			if budget.spent > budget.total*11/10 {
				t.Errorf("spent %d steps of %d", budget.spent, budget.total)
			}
		})
	}
}

func TestExtendedFaults(t *testing.T) {
	variables, _ := payload()
	for source, want := range map[string]string{
		`items.exists(i, i.skew == '')`: `column 18: unknown member "skew"; did you mean "sku"?`,
		`lists.goods[ip].cent`:          `column 16: unknown column "cent"; did you mean "cents"?`,
		`ip in lists.good`:              `column 7: unknown name "lists.good"; did you mean "lists.goods"?`,
		`email.lower()`:                 `unknown function 'lower'; did you mean "lowerAscii"?`,
		`max(n, 1)`:                     `did you mean "math.greatest"?`,
		`items.sku`:                     `items is a list; write items[0].sku`,
		`lists.names[ip].a`:             `has no columns`,
		`n in lists.goods`:              `are strings, not int`,
		`size(lists.goods)`:             `cannot use lists.goods as a value`,
		`tags.all(v, v.a)`:              `the type string has no member "a"`,
		`tags.all(v, v)`:                `the condition of all has the type string`,
		`tags.exists(true)`:             `write LIST.exists(x, ...)`,
		`{1: 2}.all(k, true)`:           `cannot loop over the type map`,
		`items.sortBy(i, i)`:            `cannot sort by`,
		`items[0].sku > 1`:              `cannot apply > to (string, int)`,
		`cidr('10.0.0.0/33')`:           `column 6: invalid cidr argument`,
		`subnet(ip, 240)`:               `column 12: a subnet cannot have 240 bits`,
		`'%d'.format([ip])`:             `decimal clause`,
		`size(lists.range(99999))`:      `exceeds its limits`,
		`has(n + 1)`:                    `expected the name`,

		`ns` + strings.Repeat(`.map(a, {a: a})`, 50): `nested too deeply`,
	} {
		_, fault := Review(source, variables)
		if fault == nil || !strings.Contains(fault.Error(), want) {
			t.Errorf("%.60s: got %v, want %s", source, fault, want)
		}
	}
}

func TestOlderExpressionsKeepTheirMeaning(t *testing.T) {
	variables, values := payload()
	for _, source := range []string{`[1, x][0] / n == 0`, `sets.contains('a')`, `n < x && 'a' in tags`, `n == 2`} {
		e, fault := NewExpression(source, variables)
		if fault != nil || e.Extended || e.Evaluate(values) != true {
			t.Errorf("%s: got %+v, %v", source, e, fault)
		}
	}
}

// FuzzExtended checks that whatever is accepted can be stored, and then has the same result, which has its type.
func FuzzExtended(f *testing.F) {
	f.Add(`items.filter(i, has(i.sku)).map(i, i.cents / n).sum() > math.least(x, 1) ? 1 : x`)
	f.Add(`lists.goods[tags.sortBy(v, v)[0]].sku.replace('g', subnet(ip, two))`)
	f.Add(`{'a': [n, x], 'b': ns}['a'].exists(v, v in xs || '%s'.format([v]) in lists.goods)`)
	goTypes := map[string]string{"int": "int64", "double": "float64", "bool": "bool", "string": "string"}
	f.Fuzz(func(t *testing.T, source string) {
		variables, values := payload()
		r, fault := Review(source, variables)
		if fault != nil || goTypes[r.Type.String()] == "" {
			return
		}
		e, fault := NewExpression(Canonical(source, r.Divisions...), variables)
		if fault != nil {
			t.Fatal(fault)
		}
		want, _ := r.EvaluateChecked(values, &Budget{})
		got, exceeded := e.EvaluateChecked(values, &Budget{})
		hasValue := got != nil && got != Unknown{} && !exceeded
		if got != want || hasValue && fmt.Sprintf("%T", got) != goTypes[r.Type.String()] {
			t.Errorf("got %#v, want %#v of type %s", got, want, r.Type)
		}
	})
}

// An older node cannot compile an app's expression that calls a newer function.
func TestNewFunctionsWaitForTheUpgrade(t *testing.T) {
	const released = 344
	overloads := 0
	for _, function := range extended().Functions() {
		overloads += len(function.OverloadDecls())
	}
	if overloads != released {
		t.Errorf("got %d overloads, want %d; mark the use of a new one in spec.proto, as with folds, and then count it here",
			overloads, released)
	}
}
