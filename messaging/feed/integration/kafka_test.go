package integration

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/granary-dev/granary/messaging/connector"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit"
)

func TestAvroFromKafkaFeedsAnAppThroughARestart(t *testing.T) {
	t.Parallel()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"schema": `{"type":"record","name":"Order","fields":[
			{"name":"user","type":"string"},{"name":"amount","type":["null","long"]}]}`})
	}))
	t.Cleanup(registry.Close)
	kafka := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "Orders")))
	t.Cleanup(kafka.Close)
	producer := must(kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.DefaultProduceTopic("Orders")))
	t.Cleanup(producer.Close)
	const users, perRound = 4, 100
	produceRound := func(round int) {
		var records []*kgo.Record
		for i := range users * perRound {
			user := byte('a' + i%users)
			// The schema id 1, a string of one byte, and the union's second branch.
			value := binary.AppendVarint([]byte{0, 0, 0, 0, 1, 2, user, 2}, int64(round*perRound+i/users))
			records = append(records, kgo.KeySliceRecord([]byte{user}, value))
		}
		must(0, producer.ProduceSync(t.Context(), records...).FirstErr())
	}
	path := t.TempDir() + "/connectors.yaml"
	must(0, os.WriteFile(path, fmt.Appendf(nil, `kafka:
  brokers: [%q]
  plaintext: true
  schema_registry: {url: %q}
  sources: [{from: Orders, to: t, value_format: schema-registry}]`, kafka.ListenAddrs()[0], registry.URL), 0o600))
	log := slog.New(slog.DiscardHandler)

	f := newFixture(t, shop, node.ProcessOptions{Connectors: must(connector.Load(path, log))})
	must(f.create(toApp("t", "shop", "order")))
	produceRound(0)
	testkit.Eventually(t, "the first events", func() bool { return f.status().Acked > 0 })
	produceRound(1)
	f.server.Stop()
	produceRound(2)
	f.options.Connectors = must(connector.Load(path, log))
	f.start()
	f.await(3*users*perRound, 0)
	for user := range users {
		f.wantUser(string(rune('a'+user)), 3*perRound, 3*perRound-1, 3*perRound-2, 3*perRound-3)
	}
}
