package kafka

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/granary-dev/granary/messaging/align"
	"github.com/granary-dev/granary/messaging/connector/serde"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func TestSourceResumesAfterEveryWrite(t *testing.T) {
	t.Parallel()
	password := t.TempDir() + "/password"
	must(0, os.WriteFile(password, []byte("pw\r\n"), 0o600))
	f := newFixture(t, nil)
	f.topics.crashing = true
	// The second round replaces the Kafka topic, whose offsets then start again.
	for round, mechanism := range []string{"PLAIN", "SCRAM-SHA-256"} {
		cluster := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"), kfake.EnableSASL(),
			kfake.Superuser("PLAIN", "test", "pw"), kfake.Superuser(mechanism, "u", "pw")))
		defer cluster.Close()
		producer := must(kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("in"),
			kgo.SASL(plain.Auth{User: "test", Pass: "pw"}.AsMechanism()),
			kgo.TransactionalID("tx"), kgo.ProducerBatchMaxBytes(4<<20)))
		defer producer.Close()
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			must(0, producer.BeginTransaction())
			must(0, producer.ProduceSync(t.Context(), kgo.KeyStringRecord("k", "a"), kgo.StringRecord("none"),
				kgo.KeyStringRecord("k", strings.Repeat("huge", 1<<18)), kgo.KeyStringRecord("k", "b")).FirstErr())
			must(0, producer.EndTransaction(t.Context(), end))
		}
		f.config.Brokers, f.config.SASL = cluster.ListenAddrs(), &SASL{mechanism, "u", password}
		f.run()
		f.wantStored(slices.Repeat([]string{"a", "b"}, round+1))
		f.wantLag("0")
		if f.stop(); len(f.stored("t.dead")) != 3*(round+1) { // the huge record has two parts
			t.Errorf("%d dead letters in round %d", len(f.stored("t.dead")), round)
		}
	}
}

func TestSourceRestartsWhenItsTargetIsRecreated(t *testing.T) {
	t.Parallel()
	l, old := newFakeLog(t), values("a", 2)
	l.rewrite(0, old...)
	f := newFixture(t, l.addresses)
	f.run()
	f.wantStored(old)
	f.topics.change(func() { f.topics.id++ })
	f.wantStored(old, old)
}

func TestTopicIDs(t *testing.T) {
	t.Parallel()
	for _, running := range []bool{true, false} {
		t.Run(fmt.Sprint("running=", running), func(t *testing.T) {
			t.Parallel()
			l := newFakeLog(t)
			f := newFixture(t, l.addresses)
			f.run()
			var want []string
			step := func(id byte, keep int, added ...string) {
				t.Helper()
				if !running {
					f.stop()
				}
				l.change(func() { l.topicID, l.records = id, l.records[:keep] })
				if l.rewrite(keep, added...); !running {
					f.run()
				}
				want = append(want, added...)
				f.wantStored(want)
				eventually(t, "true", func() string { // the source has seen the id
					p := must(f.topics.Position(t.Context(), &pb.Topic{Name: "t"}, (&reader{Source: f.source}).producer(nil, 0)))
					return fmt.Sprint(id == 0 || bytes.HasPrefix(p.Checkpoint.GetTopicId(), []byte{id}))
				})
			}
			step(0, 0, "a", "b")
			step(1, 2, "c")                // the upgrade
			step(0, 3, "d")                // a broker that is not yet upgraded
			step(2, 0, "a", "b", "c", "d") // recreated with the same records
			step(2, 4, "e")                // only now: a fetch without an id cannot tell the topics apart
			if !running {
				step(0, 5, "f")
			}
		})
	}
}

// The names and sequences are what released versions store.
func TestReleasedPositionsContinue(t *testing.T) {
	t.Parallel()
	const withoutID = "t/0/kafka-e374c223c472907b29f42b6e6443ef45-0"
	const withID = "t/0/kafka-d3586558673e7deff06da03636e9c628-0"
	for name, c := range map[string]struct {
		topicID   byte
		positions map[string]uint64
	}{
		"no id":        {0, map[string]uint64{withoutID: 30}},
		"id":           {1, map[string]uint64{withID: 30}},
		"new id":       {1, map[string]uint64{withoutID: 30}},
		"copied twice": {1, map[string]uint64{withoutID: 10, withID: 30}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, old := newFakeLog(t), values("a", 32)
			l.change(func() { l.topicID = c.topicID })
			l.rewrite(0, old...)
			f := newFixture(t, l.addresses)
			for producer, last := range c.positions {
				f.topics.producers[producer] = &brokerv1.Producer{LastSequence: last}
			}
			f.run()
			f.wantStored(old[30:])
			l.rewrite(25, "b")
			f.wantProblem("was truncated; reading continues at offset 25")
			f.wantStored(old[30:], []string{"b"})
		})
	}
}

func TestReleasedPositionIsAlreadyTruncated(t *testing.T) {
	t.Parallel()
	for _, elected := range []bool{true, false} {
		t.Run(fmt.Sprint("elected=", elected), func(t *testing.T) {
			t.Parallel()
			l, want := newFakeLog(t), []string{"b", "c"}
			l.change(func() { l.epoch = 0 })
			if elected {
				l.rewrite(0, values("a", 30)...)
				l.rewrite(25, want...)
			} else { // a recreated topic
				l.rewrite(0, want...)
			}
			f := newFixture(t, l.addresses)
			f.topics.producers["t/0/"+(&reader{Source: f.source}).producer(nil, 0)] = &brokerv1.Producer{LastSequence: 30}
			f.run()
			f.wantProblem("was truncated")
			f.wantStored(want)
		})
	}
}

func TestTruncation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		epoch       int32
		keep, added int
		running     bool
	}{
		{-1, 195, 3, true}, {-1, 195, 3, false}, {-1, 195, 9, true}, {-1, 195, 9, false}, {-1, 0, 300, false},
		{-1, 199, 0, true}, {3, 77, 5, true}, {3, 77, 200, true}, {3, 77, 200, false}, {-1, 77, 200, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			l, old, added := newFakeLog(t), values("a", 200), values("b", c.added)
			l.change(func() { l.epoch = c.epoch })
			l.rewrite(0, old...)
			f := newFixture(t, l.addresses)
			f.run()
			if f.wantStored(old); !c.running {
				f.stop()
			}
			time.Sleep(minStallAfter) // no broker comes back sooner
			if l.rewrite(c.keep, added...); !c.running {
				f.run()
			}
			f.wantProblem("was truncated")
			l.rewrite(c.keep+c.added, "last")
			eventually(t, "last", func() string { m := f.stored("t"); return string(m[len(m)-1].Data) })
			repeated := len(f.stored("t")) - len(old) - len(added) - 1
			if lost := len(old) - c.keep; repeated < 0 || repeated > lost || repeated > 0 && (c.epoch >= 0 || lost < 16) {
				t.Fatalf("%d records were repeated after %d were lost", repeated, lost)
			}
			f.stop()
			l.rewrite(c.keep+c.added+1, "restarted")
			f.run()
			f.wantStored(old, old[c.keep-repeated:c.keep], added, []string{"last", "restarted"})
		})
	}
}

func TestSamplesStayFewAndClose(t *testing.T) {
	p, random := &partition{checkpoint: &brokerv1.Checkpoint{}}, rand.New(rand.NewPCG(1, 2))
	for next := int64(0); next < 200_000; {
		var records []*kgo.Record
		for range 1 + random.IntN(1<<random.IntN(10)) {
			records, next = append(records, &kgo.Record{Offset: next}), next+1
		}
		p.sample(records...)
		offsets := p.checkpoint.Offsets
		for i := 1; i < len(offsets); i++ {
			if offsets[i]-offsets[i-1] > next-offsets[i] || len(offsets) > 50 || offsets[0] != 0 {
				t.Fatalf("after %d records: %v", next, offsets)
			}
		}
	}
}

func TestDeletedAndCompactedRecords(t *testing.T) {
	t.Parallel()
	l, all := newFakeLog(t), values("a", 9)
	l.rewrite(0, all[:3]...)
	f := newFixture(t, l.addresses)
	f.run()
	f.wantStored(all[:3])
	f.stop()
	l.rewrite(3, all[3:]...)
	l.change(func() { l.start = 7 })
	f.run()
	f.wantProblem("offsets 3 to 6 of partition 0 of in were deleted")
	f.wantStored(all[:3], all[7:])
	f.stop()
	// Compaction is neither a truncation nor a stall.
	l.change(func() { l.records[8].value = "" })
	l.rewrite(9, "", "")
	f.run()
	f.wantLag("0")
	f.wantProblem("")
	l.rewrite(11, "b")
	f.wantStored(all[:3], all[7:], []string{"b"})
}

func TestStallsAreReported(t *testing.T) {
	t.Parallel()
	closing := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { closing.Close() })
	go func() {
		for c, err := closing.Accept(); err == nil; c, err = closing.Accept() {
			c.Close()
		}
	}()
	wrongPort := int32(closing.Addr().(*net.TCPAddr).Port)
	for cause, c := range map[string]struct {
		lag   string
		fault func(*fakeLog)
	}{
		"it has no leader":                  {"absent", func(l *fakeLog) { l.leader = -1 }},
		"a transaction is open at offset 0": {"5", func(l *fakeLog) { l.open = new(int64) }},
		"which advertises 127.0.0.1:":       {"5", func(l *fakeLog) { l.advertised = wrongPort }},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			l, all := newFakeLog(t), values("a", 5)
			port := l.advertised
			l.rewrite(0, all...)
			l.change(func() { c.fault(l) })
			f := newFixture(t, l.addresses)
			f.run()
			f.wantProblem(cause)
			f.wantLag(c.lag)
			l.change(func() { l.leader, l.open, l.advertised = 0, nil, port })
			f.wantStored(all)
			f.wantProblem("")
			f.wantLag("0")
		})
	}
}

func TestRegistryOutageAndUndecodableRecords(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !up.Load():
			w.WriteHeader(http.StatusNotFound) // as from a proxy without a route
		case r.URL.Path == "/schemas/ids/1":
			_, _ = io.WriteString(w, `{"schema":"\"long\""}`)
		default:
			http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
		}
	}))
	defer registry.Close()
	l := newFakeLog(t)
	l.rewrite(0, "\x00\x00\x00\x00\x01\x02", "\x00\x00\x00\x00\x09\x02", "\x00\x00\x00\x00\x01\x04")
	f := newFixture(t, l.addresses)
	f.config.SchemaRegistry = &serde.RegistryConfig{URL: registry.URL}
	f.source.ValueFormat, f.source.Undecodable = serde.SchemaRegistry, "stall"
	f.run()
	f.wantProblem("the schema registry is unavailable")
	f.wantLag("3")
	up.Store(true)
	f.wantProblem("the record at offset 1 cannot be decoded")
	f.wantStored([]string{"1"})
	f.stop()
	up.Store(false)
	f.source.Undecodable = ""
	f.run()
	if f.wantProblem("the schema registry is unavailable"); len(f.stored("t.dead")) > 0 {
		t.Error("an outage made a dead letter")
	}
	up.Store(true)
	f.wantStored([]string{"1", "2"})
	if f.wantProblem("moved undecodable records to t.dead"); len(f.stored("t.dead")) != 1 {
		t.Errorf("dead letters: %v", f.stored("t.dead"))
	}
}

func TestDecodeConnectRecord(t *testing.T) {
	r := &reader{Cluster: &Cluster{}, Source: Source{KeyFormat: serde.Connect, ValueFormat: serde.Connect}}
	m, err := r.decode(t.Context(),
		kgo.KeyStringRecord(`{"schema":null,"payload":{"id":7}}`, `{"schema":null,"payload":null}`))
	if err != nil || m.Key != "7" || !m.Tombstone {
		t.Errorf("got %v, %v; want a tombstone for key 7", m, err)
	}
}

func TestInvalidTimeHeaderKeepsTheRecordsTime(t *testing.T) {
	const own, valid = "2026-03-01T12:00:00Z", "2026-01-01T00:00:00+01:00"
	for given, want := range map[string][2]string{
		valid: {valid, ""}, "1767225600": {"1767225600", ""}, "yesterday": {own, "yesterday"}, "": {own, ""},
	} {
		record := kgo.KeyStringRecord("k", "v")
		record.Timestamp = must(time.Parse(time.RFC3339, own))
		record.Headers = []kgo.RecordHeader{{Key: timeHeader, Value: []byte(given)}}
		m := must((&reader{Cluster: &Cluster{}}).decode(t.Context(), record))
		if got := [2]string{m.Headers[timeHeader], m.Headers[invalidTimeHeader]}; got != want {
			t.Errorf("with %q: got %q, want %q", given, got, want)
		}
	}
}

func TestOthersPassALostPartitionByOneStep(t *testing.T) {
	r := &reader{Cluster: &Cluster{stallAfter: time.Hour}}
	busy, lost := &partition{id: 0}, &partition{id: 1}
	fetch := func(p *partition, count int, second int64) {
		for range count {
			p.queue.Items = append(p.queue.Items, align.Item[*kgo.Record]{Order: align.Order{Published: math.MaxInt64},
				Time: second * 1e6, Value: &kgo.Record{Partition: p.id}})
		}
	}
	wantStep := func(ofBusy, ofLost int) {
		t.Helper()
		if step := r.nextStep([]*partition{busy, lost}); len(step[0]) != ofBusy || len(step[1]) != ofLost {
			t.Fatalf("got %d and %d records, want %d and %d", len(step[0]), len(step[1]), ofBusy, ofLost)
		}
	}
	future := time.Now().Add(time.Hour) // so that no probe is overdue
	busy.backlog.probe(0, 0, future)
	lost.backlog.probe(0, 0, future)
	lost.backlog.probeFailed()
	fetch(busy, 3*stepRecords, 2)
	wantStep(stepRecords, 0)
	wantStep(0, 0)
	lost.backlog.probe(0, 50, future)
	wantStep(0, 0)
	fetch(lost, 50, 1)
	wantStep(stepRecords-50, 50)
}

func TestDeadLettersHoldTheWholeRecord(t *testing.T) {
	for _, size := range []int{3, maxDeadHeader, 2*maxDeadData + 1} {
		data := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		record := &kgo.Record{Key: data, Value: data, Headers: []kgo.RecordHeader{{Key: "a&", Value: data}, {Key: "a&"}}}
		fields := map[string][]byte{}
		for _, m := range deadLetters(record, io.EOF) {
			field, _, _ := strings.Cut(m.Headers["kafka-part"]+"value", " ")
			fields[field] = append(fields[field], m.Data...)
			fields["key"] = append(fields["key"], must(base64.StdEncoding.DecodeString(m.Headers["kafka-key-bin"]))...)
			fields["headers"] = append(fields["headers"], m.Headers["kafka-headers"]...)
			if m.SizeVT() > 1<<20 {
				t.Errorf("a letter has %d bytes", m.SizeVT())
			}
		}
		headers := must(url.ParseQuery(string(fields["headers"])))["a&"]
		if !bytes.Equal(fields["key"], data) || !bytes.Equal(fields["value"], data) ||
			!slices.Equal(headers, []string{string(data), ""}) {
			t.Errorf("a record with fields of %d bytes is incomplete", size)
		}
	}
}
