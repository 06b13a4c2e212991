package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// listingApp returns the spec and the event of an app with one rule.
func listingApp(t testing.TB, condition string) (*appv1.Spec, *Event) {
	s, err := spec.Parse(`
app: shop
events:
  sale: {fields: {ip: string, from: string, to: string}}
lists:
  places: {type: cidr, columns: {country: string, lat: double, lon: double}}
entities:
  account: {roles: {payer: from, payee: to}, features: {n: {count: sale}}}
decide:
  sale: {entity: payer, rules: [{name: r, when: "` + condition + `", then: review}]}
`)
	if err != nil {
		t.Fatal(err)
	}
	draft, err := Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	return s, draft.Active.Event("sale")
}

func inputWithLists(e *Event, event string, lists *Lists) Input {
	return Input{Row: e.Widen(e.Read(event)), Precisions: make([]aggregate.Precision, len(e.Columns)), Lists: lists}
}

// The state is as version 1 of the kind has stored it.
func TestBlockListCoversRangesAndRoles(t *testing.T) {
	_, e := listingApp(t, "ip == 'x'")
	lists := ListsAt(&pb.Lists{Lists: []*pb.ListedKeys{
		{Name: "account", Keys: []string{"a"}, Blocked: []bool{true}, Until: []int64{0}},
		{Name: "ip", Keys: []string{"10.0.0.0/8", "10.0.0.1", "11.0.0.0/8", "2001:DB8::1/32"},
			Blocked: []bool{true, false, true, false}, Until: []int64{0, 0, 5, 0}},
		{Name: "payer", Keys: []string{"c"}, Blocked: []bool{false}, Until: []int64{0}},
	}}, 5)
	for event, want := range map[string]string{
		`{"from":"a","to":"b"}`: spec.BlockList, `{"from":"b","to":"a"}`: spec.BlockList,
		`{"from":"c","to":"b"}`: spec.AllowList, `{"from":"b","to":"c"}`: "",
		`{"ip":"10.0.0.1"}`: spec.BlockList, `{"ip":"11.0.0.1"}`: "", `{"ip":"2001:DB8::1"}`: spec.AllowList,
	} {
		if got := e.Decider.Decide(inputWithLists(e, event, lists.Fresh())).Rule; got != want {
			t.Errorf("%s: got %q, want %q", event, got, want)
		}
	}
}

func TestCompositeListedKeyIsNoRange(t *testing.T) {
	e := compileText(t, `
app: shop
events: {login: {fields: {ip: string, port: int}}}
entities: {socket: {key: [ip, port], features: {n: {count: login}}}}
decide: {login: {rules: [{name: r, when: port < 0, then: review}]}}
`).Event("login")
	lists := ListsAt(&pb.Lists{Lists: []*pb.ListedKeys{
		{Name: "socket", Keys: []string{"10.0.0.0/22"}, Blocked: []bool{true}, Until: []int64{0}}}}, 0)
	for event, want := range map[string]string{
		`{"ip":"10.0.0.0","port":22}`: spec.BlockList, `{"ip":"10.0.0.1","port":22}`: "", `{"ip":"10.0.0.0","port":25}`: "",
	} {
		if got := e.Decider.Decide(inputWithLists(e, event, lists.Fresh())).Rule; got != want {
			t.Errorf("%s: got %q, want %q", event, got, want)
		}
	}
}

func TestListLookupsAreBoundedAndKeepMatches(t *testing.T) {
	l := NewLists()
	for i := range 100 {
		l.record(&appv1.ListLookup{Key: fmt.Sprint(i, strings.Repeat("é", 1000))})
	}
	match := &appv1.ListLookup{Key: strings.Repeat("k", 256), Entry: "e"}
	l.record(match)
	data, err := proto.Marshal(&appv1.Decision{Lookups: l.Lookups()})
	if err != nil || len(data) > maxLookupBytes+4*maxLookups || !slices.Contains(l.Lookups(), match) {
		t.Errorf("got %d bytes (%v): %v", len(data), err, l.Lookups())
	}
}

func FuzzListRow(f *testing.F) {
	s, _ := listingApp(f, "ip == 'x'")
	format := ListFormat{s.Lists[0], s.Lists[0]}
	f.Add(`{"lon":"1e21","country":"<\u00e9"}`)
	f.Add(`{"lat":null}`)
	f.Fuzz(func(t *testing.T, values string) {
		row, err := format.Parse(&appv1.ListRow{Key: "::1", Json: values})
		if err != nil {
			return
		}
		if again, err := format.Parse(format.Format(row)); again != row {
			t.Errorf("%v becomes %v (%v)", row, again, err)
		}
	})
}

// BenchmarkListLookup decides on scattered addresses, with 500,000 ranges of three columns. Each one is in a range.
func BenchmarkListLookup(b *testing.B) {
	const size = 500_000
	s, _ := listingApp(b, "ip == 'x'")
	rows, addresses := make([]*appv1.ListRow, size), make([]any, size)
	for i := range rows {
		n := i * 2654435761 % (1 << 24)
		network := fmt.Sprintf("%d.%d.%d.", n>>16, n>>8&255, n&255)
		rows[i] = &appv1.ListRow{Key: network + "0/24", Json: `{"country":"DE","lat":52.5244,"lon":13.4105}`}
		addresses[i] = network + "7"
	}
	lists := NewLists()
	err := lists.Set(s.Lists[0], rows)
	if err != nil {
		b.Fatal(err)
	}
	for name, condition := range map[string]string{"without": "ip != 'DE'", "with": "lists.places[ip].country == 'DE'"} {
		b.Run(name, func(b *testing.B) {
			_, e := listingApp(b, condition)
			in := inputWithLists(e, "{}", nil)
			for i := 0; b.Loop(); i++ {
				in.Row[0], in.Lists = addresses[i%size], lists.Fresh()
				if d := e.Decider.Decide(in); d.Rule != "r" {
					b.Fatal(d)
				}
			}
			b.ReportMetric(float64(lists.tables["places"].Parts.Bytes())/(1<<20), "list-MiB")
		})
	}
}

func TestUnreadableAddressIsUnlistedAndReported(t *testing.T) {
	e := compileText(t, `
app: shop
events: {login: {fields: {ip: string}}}
lists: {office: {type: cidr}}
entities: {host: {key: ip, features: {n: {count: login}}}}
derive: {inside: ip in lists.office}
decide:
  login:
    rules:
      - {name: outside, when: "!(ip in lists.office)", then: decline}
      - {name: derived, when: "!inside", then: decline}
      - {name: trial, when: ip in lists.office, then: review, shadow: true}
`).Event("login")
	in := inputWithLists(e, `{"ip":"unknown"}`, NewLists())
	e.DeriveWith(in.Row, in.Precisions, in.Lists)
	d := e.Decider.Decide(in)
	if got := fmt.Sprint(d.Outcome, d.Matched, d.Failed); got != "decline[outside derived] [outside trial]" {
		t.Errorf("got %s", got)
	}
	if got := in.Precisions[len(in.Row)-1]; got != aggregate.Incomplete {
		t.Errorf("the derived value has the precision %v", got)
	}
}

func TestAddressMatchesInAnySpellingOrFails(t *testing.T) {
	s, e := listingApp(t, "ip in lists.places || has(lists.places[ip].country)")
	lists := ListsAt(&pb.Lists{Lists: []*pb.ListedKeys{
		{Name: "account", Keys: []string{"a"}, Blocked: []bool{true}, Until: []int64{0}},
		{Name: "ip", Keys: []string{"10.0.0.1", "2001:db8::7"}, Blocked: []bool{true, true}, Until: []int64{0, 0}},
	}}, 0)
	err := lists.Set(s.Lists[0], []*appv1.ListRow{{Key: "10.0.0.1"}, {Key: "2001:db8::/32"}})
	if err != nil {
		t.Fatal(err)
	}
	for want, addresses := range map[string][]string{
		"ip[r] []": {"10.0.0.1", "::ffff:10.0.0.1", "::FFFF:a00:1", "10.0.0.1:443", " 10.0.0.1", "10.0.0.1/32",
			"2001:DB8:0:0:0:0:0:7", "[2001:db8::7]", "[2001:db8::7]:443", "2001:db8::7%eth0"},
		"[] []":             {"10.0.0.2", "10.0.0.2:1", "::1"},
		"[] [block_list r]": {"10.0.0.1, 10.0.0.2", "::1%lo, 10.0.0.1", "010.0.0.1", "10.0.0.1:", "unknown", "[:]"},
	} {
		for _, ip := range addresses {
			d := e.Decider.Decide(inputWithLists(e, fmt.Sprintf(`{"ip":%q,"from":"b"}`, ip), lists.Fresh()))
			if got := fmt.Sprint(d.Listed, d.Matched, d.Failed); got != want {
				t.Errorf("%q: got %s, want %s", ip, got, want)
			}
		}
	}
}
