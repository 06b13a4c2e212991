//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

func TestDataDirectory(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		t.Run("cluster of one", func(t *testing.T) { testDataDirectory(startCluster(t, old, 1), old, true, syscall.SIGKILL) })
		if old.seals() {
			return // TestSealedDirectory covers standalone nodes
		}
		for _, split := range []bool{false, true} {
			for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
				t.Run(fmt.Sprintf("split=%v,%v", split, signal), func(t *testing.T) {
					testDataDirectory(startCluster(t, old, standalone), old, split, signal)
				})
			}
		}
	})
}

func testDataDirectory(c *cluster, old *release, split bool, signal syscall.Signal) {
	t, n := c.t, c.nodes[0]
	run(t, "", old.binary, "load", "run", "transactions", "--target", n.API, "--seed=1",
		"--customers=10", "--terminals=200", "--rate=500", "--for=1s")
	run(t, "", old.binary, "load", "run", "ratings", "--target", n.API, "--seed=1",
		"--users=3", "--products=30", "--ratings=60")
	c.populate(n, 1)
	if split {
		c.split(n)
	}
	c.populate(n, 2)
	payment := event("account/0", "Authorize", "old", object{"transactionId": "old", "merchant": "m", "amountCents": 1000})
	decided := c.retry(n, "EventService/Ask", object{"event": payment})["reply"].(object)
	delete(decided, "@type")
	want := c.settled(func() object { return c.dump(n) })
	c.stop(n, signal)
	c.verify(n)

	if signal == syscall.SIGKILL {
		c.seal(n, split)
	} else {
		c.start(n, current)
		c.awaitHealthy()
		must(t, compare(c.dump(n), want))
		c.compact(n)
	}
	c.populate(n, 1) // duplicates: the ids must still be known
	must(t, compare(c.dump(n), want))
	t.Logf("compared %d responses", len(want))
	explained := c.explain(n, current, "old")["decision"]
	must(t, expect(includes(explained, decided), "%v does not explain %v", explained, decided))
	c.authorizeNow(n, "m")

	c.populate(n, 3)
	c.stop(n, syscall.SIGTERM)
	if signal == syscall.SIGTERM && !old.seals() { // it can still read the configuration
		c.expectRefused(n, old)
	}
	c.verify(n)
}

func (c *cluster) split(n *fleet.Node) {
	run(c.t, "", c.running[n].binary, "shard", "split", "1", "--target", n.API)
	testkit.SucceedsSoon(c.t, func() error {
		return expect(c.retry(n, "ClusterService/Status", object{})["shardsLed"] == shards+1.0, "no new shard")
	})
}

// settled repeats a dump until it stops changing, because sends may still be in transit.
func (c *cluster) settled(dump func() object) object {
	last := dump()
	testkit.SucceedsSoon(c.t, func() error {
		previous := last
		last = dump()
		return compare(last, previous)
	})
	return last
}

// populate writes snapshots, sends, reminders, rejections and dead letters. A round always has the same event ids.
func (c *cluster) populate(n *fleet.Node, round int) {
	const grains = 10
	hour := time.Hour.Microseconds()
	for i := range grains {
		probe, counter, base := fmt.Sprint("probe/", i), fmt.Sprint("counter/", i), 100*round
		events := []object{
			event(counter, "Append", base, object{}),
			event(probe, "Announce", base, object{"value": base, "times": 2}),
			event(probe, "Remind", base, object{"value": base, "afterMicros": 1}),
			event(probe, "Remind", base+1, object{"value": base + 1, "afterMicros": hour}),
			event(probe, "Remind", base+2, object{"value": base + 2, "everyMicros": hour}),
			event(probe, "Remind", base+3, object{"value": base + 3, "afterMicros": hour}),
			event(probe, "Forget", base, object{"value": base + 3}),
		}
		for v := base; v < base+40; v++ {
			events = append(events, event(probe, "Append", v, object{"value": v, "to": fmt.Sprint(v % grains), "amount": v}))
		}
		c.publish(n, events...)
		c.retry(n, "EventService/Publish", object{"events": []object{
			event(probe, "Append", -base, object{"value": 0}), event(counter, "Forget", base, object{}),
		}})
	}
}

// dump reads everything that a client can see, keyed by a description of the request.
func (c *cluster) dump(n *fleet.Node) object {
	return c.dumpKinds(n, "probe", "counter", "account", "merchant", "user", "product")
}

func (c *cluster) dumpKinds(n *fleet.Node, kinds ...string) object {
	all := object{}
	read := func(method string, request object) {
		response := c.retry(n, method, request)
		delete(response, "logicVersion") // an upgrade migrates states; the version of each record is still compared
		all[fmt.Sprint(method, request)] = response
	}
	list := func(method, field string, request object) (items []object) {
		key := fmt.Sprint(method, request)
		for request["pageToken"] = ""; request["pageToken"] != nil; {
			page := c.retry(n, method, request)
			found, _ := page[field].([]any)
			for _, item := range found {
				all[fmt.Sprint(key, len(items))] = item
				items = append(items, item.(object))
			}
			request["pageToken"] = page["nextPageToken"]
		}
		must(c.t, expect(len(items) > 0, "%s is empty", key))
		return items
	}
	for _, kind := range kinds {
		for _, g := range list("GrainService/List", "grains", object{"kind": kind}) {
			name := g["grain"]
			history := list("GrainService/History", "records", object{"grain": name})
			read("GrainService/Get", object{"grain": name})
			read("GrainService/Get", object{"grain": name, "atTime": history[len(history)/2]["time"]})
			for i := 0; i < len(history); i += 33 {
				read("GrainService/Get", object{"grain": name, "atSeq": history[i]["seq"]})
			}
		}
	}
	if slices.Contains(kinds, "probe") {
		list("GrainService/ListReminders", "reminders", object{"kind": "probe"})
	}
	if slices.Contains(kinds, "counter") {
		for _, letter := range list("DeadLetterService/List", "deadLetters", object{"kind": "counter"}) {
			read("DeadLetterService/Get", object{"grain": letter["grain"], "seq": letter["seq"]})
		}
	}
	return all
}

func compare(got, want object) error {
	for request := range want {
		if a, b := got[request], want[request]; !reflect.DeepEqual(a, b) &&
			!reflect.DeepEqual(withoutAdditions(a), withoutAdditions(b)) {
			return fmt.Errorf("%s:\n got %v\nwant %v", request, got[request], want[request])
		}
	}
	return expect(len(got) == len(want), "got %d responses, want %d", len(got), len(want))
}

// addedDefaults are the JSON fields whose default values this tree writes and the releases do not.
var addedDefaults = map[string]string{
	"approved": "false", "history": "false", "degraded": "false", "unavailable": "[]", "features": "[]",
	"attempts": "[]", "attempt": "false", "extra_bytes": "0", "review_ids": "[]", "review_keys": "[]",
	"imported": "false", "reports_stop": "false",
}

// withoutAdditions returns a copy of a JSON value without addedDefaults, also in text that holds a JSON object.
func withoutAdditions(value any) any {
	switch value := value.(type) {
	case string:
		decoder := json.NewDecoder(strings.NewReader(value))
		decoder.UseNumber()
		if fields := (object{}); json.Valid([]byte(value)) && decoder.Decode(&fields) == nil {
			return withoutAdditions(fields)
		}
	case object:
		kept := object{}
		for name, field := range value {
			if zero, added := addedDefaults[name]; !added || fmt.Sprint(field) != zero {
				kept[name] = withoutAdditions(field)
			}
		}
		return kept
	case []any:
		kept := make([]any, len(value))
		for i, element := range value {
			kept[i] = withoutAdditions(element)
		}
		return kept
	}
	return value
}
