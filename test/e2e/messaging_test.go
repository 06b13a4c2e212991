//go:build unix

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// startMessaging starts the shell's default node, or restarts it with its data.
func startMessaging(s *shell, flags ...string) *program {
	dev := []string{"dev", "--listen", s.prefix + "080", "--data-dir", s.dir + "/data"}
	p := prepareNode(s.t, append(dev, flags...)...)
	p.start(s.t)
	return p
}

func TestMessagingCommands(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	startMessaging(s)
	wantOutput(t, s.run(`
granary topic create orders
granary subscription create billing --stream orders --mode failover --filter 'text != "skip"'
for _ in 1 2; do printf 'a:007\r\na:skip\na:\xff\n' | granary topic publish orders --key-separator : --id-prefix p; done
granary consume billing --max 1
granary subscription ls -o json
granary consume billing --max 1 -o json
granary subscription seek billing --to beginning
granary consume billing --wait 0s
granary tail orders --from beginning --until-live
granary subscription create billing --stream orders --mode failover --filter 'text != "skip"' --from beginning 2>&1
granary subscription rm billing
granary consume billing 2>&1 || granary topic rm orders`),
		"(3 already stored)\n007\n{", `"lag":1,`, `"data":"/w=="`, "beginning\n007\n\xff\n", "UNKNOWN_SUBSCRIPTION",
		"Z  a  007\n", "--from does not move", "deleted topic orders")
}

func TestReceiveKeepsOrderAndLeases(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	conn := startMessaging(s).dial(t)
	s.run(`granary topic create t --partitions 1 && granary subscription create s --stream t --min-backoff 10ms`)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, client.NewTopicProducer(conn, "t", client.TopicProducerOptions{}).Publish(ctx,
		&pb.TopicMessage{Key: "a", Text: "a1"}, &pb.TopicMessage{Key: "a", Text: "a2"},
		&pb.TopicMessage{Key: "b", Text: "b1"}))

	leaver := client.NewConsumer(conn, "s", client.ConsumerOptions{})
	batch, err := leaver.Pull(ctx, client.PullOptions{Wait: time.Minute})
	must(t, errors.Join(err, batch.Extend(ctx, time.Hour), leaver.Close()))
	if err := batch.Ack(ctx, batch.Messages...); !client.IsLeaseLost(err) {
		t.Errorf("ack after Close: %v", err)
	}

	var got []string
	consumer := client.NewConsumer(conn, "s", client.ConsumerOptions{})
	defer consumer.Close()
	must(t, consumer.Receive(ctx, func(_ context.Context, m *pb.Message) error {
		if got = append(got, fmt.Sprintf("%s#%d", m.Data, m.Attempt)); len(got) == 1 {
			return errors.New("not yet")
		} else if len(got) == 4 {
			cancel()
		}
		return nil
	}))
	if want := "a1#1 b1#1 a1#2 a2#1"; strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
	wantOutput(t, s.run("granary subscription ls -o json"), `"lag":0,`, `"acked":3,`)
}

// TestQueueThroughFaults splits every shard and kills every node once, while consumers nack and disconnect. A webhook
// must keep delivering while each node is down.
func TestQueueThroughFaults(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	url := receiveWebhooks(s, func(_ http.ResponseWriter, e webhookEvent) {
		_ = os.WriteFile(s.dir+"/posted-"+e.Subject, nil, 0o600)
	})
	got := s.run(nodeFunctions + `
mkdir secrets && head -c 32 /dev/urandom | base64 >secrets/default
echo 'webhooks: {allow: ["` + url + `"], secrets_dir: secrets}' >connectors.yaml
export GRANARY_CONNECTORS_FILE=connectors.yaml
all=127.0.0.1:7080,127.0.0.1:7180,127.0.0.1:7280
acked() {
  until granary subscription ls --target $all -o json | grep load- | grep -o '"acked":[0-9]*'; do
    kill -0 $load && sleep 0.3 || exit
  done
}
progress() {
  before=$(acked)
  while [ "$(acked)" = "$before" ]; do kill -0 $load; sleep 0.3; done
}
for n in 0 1 2; do launch $n --insecure; done
await 0
until granary topic create t && granary subscription create hook --stream t --webhook ` + url + `; do sleep 0.3; done
granary load run queue --target $all --for 4m --rate 400 --batch 20 --keys 50 --churn 0.3 -o json &
load=$!
progress
for shard in 1 2; do
  until granary shard split $shard; do sleep 0.3; done
done
for n in 0 1 2; do
  kill -9 ${pid[n]}
  wait ${pid[n]} || true
  progress
  until echo down | granary topic publish t --key $n --target $all; do sleep 0.3; done
  until [ -e posted-$n ]; do sleep 0.1; done
  launch $n --insecure
  await $n
done` + checkLoad + "kill -9 ${pid[@]} && wait")
	wantOutput(t, got, `"found": 0`)
	if strings.Contains(got, `"restarts": 0`) || strings.Contains(got, `"redelivered": 0`) {
		t.Error("no consumer abandoned a batch")
	}
}

// TestReadingTakesNothingAway lets an analyst try a checkout's subscription, and then follow the advice of the denial.
func TestReadingTakesNothingAway(t *testing.T) {
	t.Parallel()
	out := newShell(t).run(`
granary cert init certs >&2
granary start --data-dir data --certs-dir certs >&2 &
export GRANARY_CERTS_DIR=certs
until granary status >&2; do kill -0 $!; sleep 0.2; done
cat >app.yaml <<END
app: shop
events: {payment: {fields: {id: string, card: string}, id: id}}
labels: {fraud: {of: payment}}
entities: {card: {key: card, features: {n: {count: payment}}}}
decide: {payment: {rules: [{name: first, when: card.n == 0, then: review}]}}
END
granary app apply app.yaml >&2
for name in checkout analyst; do granary auth key create $name --role read:app/shop >$name; done
granary subscription create verdicts --stream app.labels/shop --token-file checkout
granary app send shop payment '{"id":"p1","card":"ada"}' --wait >&2
granary app label shop fraud p1 --false >&2

granary consume verdicts --max 1 --token-file analyst 2>denial && exit 1
$(sed -n 's/^next: //p' denial) --from beginning --until-live --token-file analyst | grep p1 >&2
granary consume verdicts --max 1 --wait 1m --token-file checkout
kill $! && wait`)
	wantOutput(t, out, "it may be consumed by key:checkout", `"id":"p1"`)
}
