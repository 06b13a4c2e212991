//go:build unix

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/granary-dev/granary/internal/certs"
)

// startKafka starts a broker with TLS, and a node that copies In to the topic t, and that to Out.
func startKafka(s *shell, withSASL bool) (broker string, node *program) {
	must(s.t, certs.Init(s.dir+"/certs", []string{"127.0.0.1"}, time.Hour))
	pair, err := tls.LoadX509KeyPair(s.dir+"/certs/node.crt", s.dir+"/certs/node.key")
	must(s.t, err)
	sasl, options := "null", []kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(3, "In", "Out"),
		kfake.TLS(&tls.Config{Certificates: []tls.Certificate{pair}})}
	if withSASL {
		sasl = "{mechanism: SCRAM-SHA-512, user: granary, password_file: " + s.dir + "/password}"
		options = append(options, kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "granary", "pw"),
			kfake.Superuser("PLAIN", "test", "pw"))
	}
	cluster, err := kfake.NewCluster(options...)
	must(s.t, err)
	s.t.Cleanup(cluster.Close)
	broker = cluster.ListenAddrs()[0]
	must(s.t, os.WriteFile(s.dir+"/password", []byte("pw\n"), 0o600))
	must(s.t, os.WriteFile(s.dir+"/connectors.yaml", fmt.Appendf(nil, `kafka:
  brokers: [%q]
  ca_file: %s/certs/ca.crt
  sasl: %s
  sources: [{from: In, to: t}]`, broker, s.dir, sasl), 0o600))
	node = startMessaging(s, "--connectors", s.dir+"/connectors.yaml")
	s.run("granary topic create t && granary subscription create out --stream t --kafka-topic Out")
	return broker, node
}

func TestKafkaRoundTripThroughACrash(t *testing.T) {
	t.Parallel()
	const keys, perKey = 6, 400
	s := newShell(t)
	broker, node := startKafka(s, true)
	kafka, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DialTLSConfig(trustCA(t, s.dir+"/certs")),
		kgo.SASL(plain.Auth{User: "test", Pass: "pw"}.AsMechanism()), kgo.DefaultProduceTopic("In"), kgo.ConsumeTopics("Out"))
	must(t, err)
	defer kafka.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	produce := func(from, to int) {
		records := []*kgo.Record{kgo.KeyStringRecord("\xff", "undecodable")}
		for i := from * keys; i < to*keys; i++ {
			records = append(records, kgo.KeyStringRecord(fmt.Sprint(i%keys), fmt.Sprint(i/keys)))
		}
		must(t, kafka.ProduceSync(ctx, records...).FirstErr())
	}
	// The sink may repeat an id. A record that the source stored twice would have two.
	ids, next := map[string]bool{}, map[string]int{}
	await := func(n int) {
		for len(ids) < n {
			fetches := kafka.PollFetches(ctx)
			must(t, fetches.Err())
			for _, r := range fetches.Records() {
				if id := string(r.Headers[1].Value); !ids[id] {
					if want := fmt.Sprint(next[string(r.Key)]); string(r.Value) != want || r.Headers[1].Key != "granary-id" {
						t.Fatalf("key %s: got %s with %s, want %s", r.Key, r.Value, r.Headers, want)
					}
					ids[id] = true
					next[string(r.Key)]++
				}
			}
		}
	}
	produce(0, perKey/2)
	await(1)
	must(t, node.cmd.Process.Kill())
	node.end(t)
	produce(perKey/2, perKey)
	startMessaging(s, "--connectors", s.dir+"/connectors.yaml")
	await(keys * perKey)
	dead := s.run(`until granary subscription create dead --stream t.dead --from beginning; do sleep 0.3; done
granary consume dead --max 2 -o json && granary consume dead --wait 0s -o json`)
	if n := strings.Count(dead, "the key is not UTF-8"); n != 2 {
		t.Errorf("%d dead letters, want 2", n)
	}
}

func TestKafkaFeedsASource(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	broker, _ := startKafka(s, false)
	events := s.run(`granary app init --template stripe --dir . >&2
granary app apply app.yaml >&2
granary subscription create hooks --stream t --from beginning --app charges --source stripe >&2
awk -v now="$(date +%s)" -f events.awk`)
	kafka, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DialTLSConfig(trustCA(t, s.dir+"/certs")),
		kgo.DefaultProduceTopic("In"))
	must(t, err)
	defer kafka.Close()
	for event := range strings.Lines(events + events) {
		must(t, kafka.ProduceSync(t.Context(), kgo.StringRecord(event)).FirstErr())
	}
	out := s.run(`until granary app show charges | grep -E 'payout.paid +ignored +2 '; do sleep 0.3; done
until granary app get charges account cus_ada/eur | xargs | grep 'paid 4000 .* refunded 500 '; do sleep 0.3; done
granary subscription ls`)
	wantMatches(t, out, `app:charges/sources/stripe`)
}
