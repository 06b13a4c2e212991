package apps_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/messaging/ordered"
	"github.com/granary-dev/granary/test/testkit"
)

var feedSeeds = flag.Uint64("feed-seeds", 1, "the number of seeds of TestUntidyFeedsDecideAsPromptCalls")

const untidyApp = `
app: a
edition: 2
events:
  login: {fields: {id: string, at: time, user: string, device: string}, id: id, time: at}
  pay: {fields: {id: string, at: time, user: string, device: string}, id: id, time: at}
  reset: {fields: {id: string, at: time, user: string}, id: id, time: at}
  idle: {after: login, wait: 5m, per: user, unless: pay}
entities:
  user: {key: user, features: {pays: {count: pay, over: 1h}, resets: {count: reset, over: 10m}}}
  device: {key: device, features: {logins: {count: login, over: 10m}}}
decide:
  pay: {rules: [{name: takeover, when: user.resets > 0, then: decline}]}
`

// untidyEvent is an event of a lane. Only the topic "pay" has two of those.
type untidyEvent struct {
	topic, producer  string
	id, user, device int
	at               int64
	punctual         bool
}

func (e untidyEvent) json() string {
	return fmt.Sprintf(`{"id":"%d","at":%d,"user":"u%d","device":"d%d"}`, e.id, e.at, e.user, e.device)
}

// untidyEvents returns events in their order of arrival. About 5% are late and directly follow a punctual event of
// their lane. A few runs have times from the future, and directly precede one.
func untidyEvents(random *rand.Rand, count int, now int64) (all []untidyEvent) {
	const hour = 3600
	var lane untidyEvent
	add := func(at int64, punctual bool) {
		e := lane
		e.id, e.user, e.device, e.at, e.punctual = len(all), random.IntN(12), random.IntN(3), at, punctual
		all = append(all, e)
	}
	for clock := now - 8*hour; len(all) < count; {
		clock += 1 + random.Int64N(60)
		lane.topic = []string{"login", "login", "login", "login", "pay", "pay", "pay", "pay", "reset"}[random.IntN(9)]
		lane.producer = "p0"
		if lane.topic == "pay" && random.IntN(2) == 0 {
			lane.producer = "p1"
		}
		if random.IntN(100) == 0 {
			future := []int64{clock + 2*hour, clock + 4*hour, now + 290, now + 1000*hour}[random.IntN(4)]
			for i := range 1 + random.Int64N(12) {
				add(future+i%10, false)
			}
		}
		add(clock, true)
		if random.IntN(40) == 0 {
			lateness := []int64{30, 180, hour}[random.IntN(3)]
			for i := range 1 + random.Int64N(3) {
				add(clock-lateness+i, false)
			}
		}
	}
	return all
}

// publishByLane sends each lane's events in one call.
func (r *feedRig) publishByLane(events []untidyEvent, selects func(topic string) bool) {
	for _, lane := range [][2]string{{"login", "p0"}, {"pay", "p0"}, {"pay", "p1"}, {"reset", "p0"}} {
		var texts []string
		for _, e := range events {
			if e.topic == lane[0] && e.producer == lane[1] && selects(e.topic) {
				texts = append(texts, e.json())
			}
		}
		if len(texts) > 0 {
			r.publish(lane[0], lane[1], texts...)
		}
	}
}

var untidyTopics = []string{"login", "pay", "reset"}

// feedAsBacklog publishes everything before the worker starts.
func feedAsBacklog(r *feedRig, _ *rand.Rand, events []untidyEvent) {
	r.subscribe(0, untidyTopics...)
	r.publishByLane(events, func(string) bool { return true })
	r.startWorkers()
}

// feedByPolling publishes the next events every 6 seconds, each topic at another moment.
func feedByPolling(r *feedRig, random *rand.Rand, events []untidyEvent) {
	r.subscribe(20*time.Second, untidyTopics...)
	r.startWorkers()
	order := random.Perm(len(untidyTopics))
	for poll := range slices.Chunk(events, 30) {
		for _, i := range order {
			r.publishByLane(poll, func(topic string) bool { return topic == untidyTopics[i] })
			time.Sleep(2 * time.Second)
		}
	}
}

// feedThroughOutage lets a partition of "pay" lose its leader. Its producer resends some time after the election.
func feedThroughOutage(r *feedRig, random *rand.Rand, events []untidyEvent) {
	r.subscribe(10*time.Second, untidyTopics...)
	r.startWorkers(r.startKafka("pay"))
	lost := 10 + random.IntN(20)
	elected := lost + []int{8, 30, 80}[random.IntN(3)]
	resent := elected + random.IntN(40)
	var kept []untidyEvent
	for second := 0; len(events)+len(kept) > 0 || second <= elected; second++ {
		if second == lost || second == elected {
			r.setLeader(second == elected)
		}
		next := slices.Concat(kept, events[:min(5, len(events))])
		events, kept = events[min(5, len(events)):], nil
		next = slices.DeleteFunc(next, func(e untidyEvent) bool {
			fails := e.producer == "p1" && second >= lost && second < resent
			if fails {
				kept = append(kept, e)
			}
			return fails
		})
		r.publishByLane(next, func(string) bool { return true })
		time.Sleep(time.Second)
	}
	time.Sleep(ordered.Grace)
}

var feedModes = []struct {
	name string
	feed func(*feedRig, *rand.Rand, []untidyEvent)
}{{"backlog", feedAsBacklog}, {"polling", feedByPolling}, {"outage", feedThroughOutage}}

// payDecisions returns, by id, the outcome and features of each decision, and whether it is marked.
func (r *rig) payDecisions() (decisions map[string]string, marked map[string]bool) {
	decisions, marked = map[string]string{}, map[string]bool{}
	const query = "SELECT concat_ws(' ', id, degraded + 0, outcome, user_pays, user_resets, device_logins) " +
		"FROM a_pay_decisions"
	for _, row := range r.texts(query) {
		parts := strings.SplitN(row, " ", 3)
		decisions[parts[0]], marked[parts[0]] = parts[2], parts[1] == "1"
	}
	return decisions, marked
}

// checkTimers leaves open the timers that only an event with a wrong time ends.
func (r *feedRig) checkTimers(events []untidyEvent) (fired int) {
	ids := r.texts("SELECT id FROM a_idle")
	for _, e := range events {
		if e.topic != "login" || !e.punctual {
			continue
		}
		ends := func(other untidyEvent) bool {
			return other.id != e.id && other.user == e.user && other.topic != "reset" &&
				other.at >= e.at && other.at <= e.at+300
		}
		endsPunctually := func(other untidyEvent) bool { return other.punctual && ends(other) }
		switch hasFired := slices.Contains(ids, fmt.Sprint(e.id)); {
		case hasFired && slices.ContainsFunc(events, endsPunctually):
			r.t.Errorf("the timer of %+v is false", e)
		case !hasFired && !slices.ContainsFunc(events, ends):
			r.t.Errorf("the timer of %+v has not fired", e)
		}
	}
	return len(ids)
}

// feedCounts sums the punctual decisions and the timers of several seeds.
type feedCounts struct{ punctual, marked, wrong, fired atomic.Int64 }

func newFeedCounts() map[string]*feedCounts {
	return map[string]*feedCounts{"backlog": {}, "polling": {}, "outage": {}}
}

func TestUntidyFeedsDecideAsPromptCalls(t *testing.T) {
	counts := newFeedCounts()
	t.Cleanup(func() {
		bounded := testkit.Seed() == 1 || *feedSeeds >= 100 // another single seed may miss the bound by chance
		for mode, c := range counts {
			punctual, marked := c.punctual.Load(), c.marked.Load()
			t.Logf("%s: %d punctual decisions, %d marked, %d wrong; %d timers", mode, punctual, marked, c.wrong.Load(),
				c.fired.Load())
			if mode != "outage" && bounded && marked > punctual/100 {
				t.Errorf("%s: over 1%% of the decisions are marked", mode)
			}
		}
	})
	for i := range *feedSeeds {
		seed := testkit.Seed() + i
		runInBubble(t, fmt.Sprint("seed=", seed), func(t *testing.T) { checkUntidyFeeds(t, seed, counts) })
	}
}

// In this seed, other lanes pass a payment that waits behind future times, and the doubt ends before its delivery.
func TestFeedMarksAnEventThatWasPassedInDoubt(t *testing.T) {
	inBubble(t, func(t *testing.T) { checkUntidyFeeds(t, 9104, newFeedCounts()) })
}

// checkUntidyFeeds compares each mode of feeding a seed's events with prompt calls.
func checkUntidyFeeds(t *testing.T, seed uint64, counts map[string]*feedCounts) {
	random := rand.New(rand.NewPCG(seed, 0))
	prompt := newRig(t, 1, untidyApp)
	now := prompt.Now().Unix()
	events := untidyEvents(random, 300, now)
	for _, e := range events {
		if e.at < now+300 {
			prompt.sendAs(e.topic, true, e.json())
		}
	}
	want, _ := prompt.payDecisions()
	for _, mode := range feedModes {
		r := newFeedRig(newRig(t, 2, untidyApp))
		mode.feed(r, random, events)
		r.awaitDelivery()
		time.Sleep(35 * time.Second) // for the silence, and for the grace of late timers
		r.checkDecisions(mode.name, events, want, counts[mode.name])
		counts[mode.name].fired.Add(int64(r.checkTimers(events)))
		r.stop()
	}
}

func (r *feedRig) checkDecisions(mode string, events []untidyEvent, want map[string]string, counts *feedCounts) {
	got, isMarked := r.payDecisions()
	for _, e := range events {
		if e.topic != "pay" || !e.punctual {
			continue
		}
		counts.punctual.Add(1)
		if id := fmt.Sprint(e.id); isMarked[id] {
			counts.marked.Add(1)
		} else if got[id] != want[id] || got[id] == "" {
			counts.wrong.Add(1)
			r.t.Errorf("%s: the decision on %+v is %q, want %q or a mark", mode, e, got[id], want[id])
		}
	}
}
