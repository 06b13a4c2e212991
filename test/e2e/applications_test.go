//go:build unix

package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
	heartbeatv1 "github.com/granary-dev/granary/proto/granary/heartbeat/v1"
	inboxv1 "github.com/granary-dev/granary/proto/granary/inbox/v1"
	jobv1 "github.com/granary-dev/granary/proto/granary/job/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	windowv1 "github.com/granary-dev/granary/proto/granary/window/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func TestApplicationsPage(t *testing.T) { followPage(t, "docs/reference/built-in-kinds.md") }

func TestStreamKindsImportFiles(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/stream-kinds.sh")
	must(t, err)
	wantOutput(t, newShell(t).run(string(script)), "low oxygen", "Lunch?", "COMPLETED", "ADWIN", "lyon-oslo", "jazz")
}

// TestApplications publishes shuffled events of four kinds, kills the node twice on the way, and compares streams and
// queries with direct computations.
func TestApplications(t *testing.T) {
	t.Parallel()
	a := &applications{t: t, random: rand.New(rand.NewPCG(1, 2))}
	checks := []func(){a.demand(), a.heartbeat(), a.inbox(), a.job()}
	a.random.Shuffle(len(a.events), func(i, j int) { a.events[i], a.events[j] = a.events[j], a.events[i] })

	address, dir := reservePorts(t)+"080", t.TempDir()
	start := func() *program {
		p := prepareDev(t, "--listen", address, "--data-dir", dir, "--supervise=false")
		p.cmd.Env, p.cmd.Stderr = append(p.cmd.Env, asNode+"=demo"), p.said
		p.start(t)
		return p
	}
	p := start()
	var err error
	a.conn, err = client.Dial(address)
	must(t, err)
	defer a.conn.Close()
	producer, err := client.NewProducer(a.conn, client.ProducerOptions{
		MaxPending: 500, MaxBackoff: 50 * time.Millisecond, GiveUp: time.Minute,
	})
	must(t, err)
	defer producer.Close()
	for i, e := range a.events {
		if i == len(a.events)/2 || i == len(a.events)-1 {
			must(t, p.cmd.Process.Kill())
			p.end(t)
			p = start()
		}
		must(t, producer.Publish(t.Context(), e.Event, func(r client.Result) {
			if (r.Err == nil) != e.valid {
				t.Errorf("%s %v: error %v", e.Grain, e.message, r.Err)
			}
		}))
	}
	must(t, producer.Flush(t.Context()))
	t.Logf("producer: %+v", producer.Stats())
	for _, check := range checks {
		check()
	}
	must(t, p.cmd.Process.Kill())
	p.end(t)
	newShell(t).run("granary verify --data-dir " + dir)
}

// applications has a method per kind, which adds events and returns their check.
type applications struct {
	t      *testing.T
	random *rand.Rand
	conn   *grpc.ClientConn
	events []applicationEvent
}

type applicationEvent struct {
	*granaryv1.Event
	message proto.Message
	valid   bool
}

func (a *applications) add(grain string, m proto.Message, valid bool) *granaryv1.Event {
	payload, err := proto.Marshal(m)
	must(a.t, err)
	e := &granaryv1.Event{
		Grain: grain, Type: string(proto.MessageName(m)), Payload: &granaryv1.Event_Protobuf{Protobuf: payload},
	}
	a.events = append(a.events, applicationEvent{e, m, valid})
	return e
}

// expect rereads a stream into m until tally gives the wanted counts, because reminders may still be pending.
func (a *applications) expect(stream string, m proto.Message, want counts, tally func(got counts, grain string)) {
	testkit.SucceedsSoon(a.t, func() error {
		got, n := counts{}, 0
		for item, err := range client.Subscribe(a.t.Context(), a.conn, &granaryv1.SubscribeRequest{
			Source: &granaryv1.SubscribeRequest_Stream{Stream: stream}, UntilLive: true,
			From: &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING},
		}).Items() {
			must(a.t, err)
			must(a.t, proto.Unmarshal(item.GetMessage().GetPayloadProtobuf(), m))
			tally(got, item.Grain)
			n++
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("%s: got %v, want %v", stream, got, want)
		}
		a.t.Logf("%s: %d messages match", stream, n)
		return nil
	})
}

type counts map[string]int64

func (a *applications) query(grain string, query, reply proto.Message) {
	_, err := client.Query(a.t.Context(), a.conn, grain, query, reply)
	must(a.t, err)
}

func (a *applications) demand() func() {
	const minutes, firstMinute = 80, 28_000_000
	for range 3000 {
		e := a.add(fmt.Sprint("demand/", a.random.IntN(30)), &demandv1.Sold{Units: 1 + a.random.Int32N(9)}, true)
		e.Time = &timestamppb.Timestamp{Seconds: firstMinute*60 + a.random.Int64N(minutes*60)}
	}
	return func() {
		units, newest, late := counts{}, counts{}, counts{}
		for _, e := range a.events {
			if sale, ok := e.message.(*demandv1.Sold); ok {
				minute := e.Time.Seconds/60 - firstMinute
				if newest[e.Grain] = max(newest[e.Grain], minute); minute < newest[e.Grain]-60 {
					late[e.Grain]++
				}
				if minute >= minutes-60 {
					units[e.Grain] += int64(sale.Units)
				}
			}
		}
		a.expect("demand.late", &windowv1.Late{}, late, func(got counts, grain string) { got[grain]++ })
		want, got := &demandv1.Ranking{}, &demandv1.Ranking{}
		for _, grain := range slices.Sorted(maps.Keys(units)) {
			want.Products = append(want.Products, &demandv1.Sales{
				Product: strings.TrimPrefix(grain, "demand/"), Units: units[grain], Late: uint64(late[grain]),
			})
		}
		slices.SortStableFunc(want.Products, func(a, b *demandv1.Sales) int { return cmp.Compare(b.Units, a.Units) })
		if a.query("demand/all", &demandv1.TopSellers{Limit: 50, Latest: true}, got); !proto.Equal(got, want) {
			a.t.Errorf("top sellers: got %v, want %v", got, want)
		}
	}
}

func (a *applications) heartbeat() func() {
	want := counts{}
	for i := range 3000 {
		grain, bpm, spo2 := fmt.Sprint("heartbeat/", i%5), float64(i%310), float64(88+a.random.IntN(14))
		valid := bpm >= 1 && bpm <= 300 && spo2 <= 100
		a.add(grain, &heartbeatv1.Reading{Bpm: bpm, Spo2: &spo2}, valid).Type = "com.example.watch.reading"
		if valid && (bpm < 40 || bpm > 180 || spo2 < 90) {
			want[fmt.Sprintln(grain, bpm, spo2)]++
		}
	}
	return func() {
		var alert heartbeatv1.Alert
		a.expect("heartbeat.alerts", &alert, want, func(got counts, grain string) {
			got[fmt.Sprintln(grain, alert.Reading.Bpm, alert.Reading.GetSpo2())]++
		})
	}
}

func (a *applications) inbox() func() {
	want := counts{}
	for range 3000 {
		grain, sender := fmt.Sprint("inbox/", a.random.IntN(30)), fmt.Sprint("friend-", a.random.IntN(20))
		a.add(grain, &inboxv1.Message{Sender: sender, Text: "hello"}, true)
		want[grain+sender]++
	}
	for i := range jobCount {
		want[fmt.Sprint("inbox/owner", "job/", i)] = 1
	}
	return func() {
		var n inboxv1.Notification
		numbers := counts{}
		a.expect("inbox.notifications", &n, want, func(got counts, grain string) {
			if len(got) == 0 {
				clear(numbers)
			}
			numbers[grain]++
			got[grain+n.Conversation] += int64(n.Messages)
			if int64(n.Number) != numbers[grain] || int64(n.Unread) != got[grain+n.Conversation] {
				a.t.Fatalf("%s: notification %d is %v", grain, numbers[grain], &n)
			}
		})
	}
}

const jobCount = 90

func (a *applications) job() func() {
	want := counts{}
	for i := range jobCount {
		grain, status := fmt.Sprint("job/", i), jobv1.Status_STATUS_COMPLETED+jobv1.Status(i%3)
		want[grain+status.String()] = 1
		start := &jobv1.Start{Owner: "owner", Parts: 10, TimeoutSeconds: 3600}
		if status == jobv1.Status_STATUS_EXPIRED {
			start.Parts, start.TimeoutSeconds = 11, 1
		}
		a.add(grain, start, true)
		a.add(grain, start, true)
		for n := range uint32(25) {
			report := &jobv1.Report{Part: 1 + n%10}
			if status == jobv1.Status_STATUS_FAILED && report.Part == 3 {
				report.Error = "out of memory"
			}
			a.add(grain, report, true)
		}
	}
	return func() {
		var p jobv1.Progress
		a.expect("job.finished", &p, want, func(got counts, grain string) { got[grain+p.Status.String()]++ })
	}
}

func TestListsHideUnusedSamples(t *testing.T) {
	t.Parallel()
	out := newShell(t).run(`
granary dev --shards 1 >/dev/null 2>&1 &
until granary status >/dev/null 2>&1; do sleep 0.05; done
samples() { echo "$*:" $(granary "$@" | grep -oE '^(user|demand|demand_late|job|heartbeat_alerts) '); }
samples kind ls
samples sql .tables
samples sql '.tables job'
granary ask demand/tent Sold '{"units":1}' >/dev/null
granary ask heartbeat/pump Reading '{"bpm":70}' >/dev/null
samples kind ls
samples sql .tables
kill %1; wait`)
	wantOutput(t, out, `kind ls: user
sql .tables: user
sql .tables job: job
kind ls: demand user
sql .tables: demand demand_late heartbeat_alerts user
`)
}
