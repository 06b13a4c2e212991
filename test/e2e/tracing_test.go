//go:build unix

package e2e

import (
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const callerSpan = "00000000000000aa"

func traceID(n int) string     { return fmt.Sprintf("%032x", n) }
func traceparent(n int) string { return "00-" + traceID(n) + "-" + callerSpan + "-01" }

type span struct{ trace, parent, label, node string }

// collector is an OTLP/HTTP server.
type collector struct {
	*httptest.Server
	t     *testing.T
	mu    sync.Mutex
	spans map[string]span // by ID
}

func newCollector(t *testing.T) *collector {
	c := &collector{t: t, spans: map[string]span{}}
	c.Server = httptest.NewServer(c)
	t.Cleanup(c.Close)
	return c
}

func (c *collector) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil { // the node was killed
		return
	}
	var export collectorv1.ExportTraceServiceRequest
	if err := proto.Unmarshal(body, &export); err != nil || r.URL.Path != "/v1/traces" {
		c.t.Errorf("export to %s: %v", r.URL, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, process := range export.ResourceSpans {
		for _, s := range process.ScopeSpans[0].Spans {
			label := strings.TrimPrefix(s.Name, "granary.v1.EventService/")
			if grain := spanAttribute(s.Attributes, "granary.grain"); grain != "" {
				label = grain + " " + spanAttribute(s.Attributes, "granary.outcome")
			}
			c.spans[hex.EncodeToString(s.SpanId)] = span{hex.EncodeToString(s.TraceId), hex.EncodeToString(s.ParentSpanId),
				label, spanAttribute(process.Resource.Attributes, "service.instance.id")}
		}
	}
}

func spanAttribute(all []*commonv1.KeyValue, key string) string {
	for _, a := range all {
		if a.Key == key {
			return a.Value.GetStringValue()
		}
	}
	return ""
}

// paths describes each span with its ancestors. A path starts with the trace ID if it leads back to the caller's span.
func (c *collector) paths() (all []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.spans {
		path := s.label
		for c.spans[s.parent].trace == s.trace {
			s = c.spans[s.parent]
			path = s.label + " > " + path
		}
		if s.parent == callerSpan {
			path = s.trace + " > " + path
		}
		all = append(all, path)
	}
	slices.Sort(all)
	return all
}

func (c *collector) await(steps ...string) {
	c.t.Helper()
	want := strings.Join(steps, " > ")
	testkit.SucceedsSoon(c.t, func() error {
		if paths := c.paths(); !slices.Contains(paths, want) {
			return fmt.Errorf("no span %s in:\n%s", want, strings.Join(paths, "\n"))
		}
		return nil
	})
}

// prepareNode returns a node that ignores the developer's own settings.
func prepareNode(t *testing.T, args ...string) *program {
	p := prepareDev(t)
	p.cmd.Args = slices.Concat(p.cmd.Args[:1], args, []string{"-o", "json", "--supervise=false", "--shards", "4"})
	p.cmd.Env, p.cmd.Stderr = []string{asNode + "=demo", "OTEL_BSP_SCHEDULE_DELAY=20", "TMPDIR=" + t.TempDir()}, p.said
	return p
}

func stopTraced(t *testing.T, nodes ...*program) {
	for _, p := range nodes {
		must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	}
	for _, p := range nodes {
		if code := p.end(t); code != 0 {
			t.Errorf("exit code %d: %s", code, p.said)
		}
	}
}

// transfer makes probe/KEY send to probe/KEY-to.
func transfer(t *testing.T, key, parent string) *granaryv1.Event {
	payload, err := proto.Marshal(&probev1.Append{Value: 1, To: key + "-to"})
	must(t, err)
	e := &granaryv1.Event{Grain: "probe/" + key, Type: "granary.probe.v1.Append", Id: key,
		Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}
	if parent != "" {
		e.Headers = map[string]string{"traceparent": parent}
	}
	return e
}

func transferTurns(key string) string {
	return fmt.Sprintf("dispatch > probe/%s applied > probe/%[1]s-to applied", key)
}

func postTraced(t *testing.T, url, contentType, parent, body string) {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	must(t, err)
	req.Header = http.Header{"Content-Type": {contentType}, "Traceparent": {parent}}
	res, err := http.DefaultClient.Do(req)
	must(t, err)
	defer res.Body.Close()
	if text, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", res.Status, text)
	}
}

func TestTracingFollowsEachCarrier(t *testing.T) {
	t.Parallel()
	c, address, dir := newCollector(t), reservePorts(t)+"080", t.TempDir()
	args := []string{"dev", "--listen", address, "--data-dir", dir, "--tracing-endpoint", c.URL}
	p := prepareNode(t, args...)
	p.start(t)
	events := granaryv1.NewEventServiceClient(p.dial(t))
	publish := func(parent string, batch ...*granaryv1.Event) *granaryv1.Result {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", parent)
		res, err := events.Publish(ctx, &granaryv1.PublishRequest{Events: batch})
		must(t, err)
		return res.Results[0]
	}

	unsampled := strings.TrimSuffix(traceparent(99), "01") + "00"
	publish(unsampled, transfer(t, "untraced-1", ""))
	publish("malformed", transfer(t, "untraced-2", ""))
	rejected := &granaryv1.Event{Grain: "probe/empty", Type: "granary.probe.v1.Append",
		Payload: &granaryv1.Event_Protobuf{}}
	publish(traceparent(1), transfer(t, "grpc", ""), transfer(t, "own", traceparent(2)),
		transfer(t, "fallback", "malformed"), transfer(t, "untraced-3", unsampled), rejected)
	c.await(traceID(1), "Publish", transferTurns("grpc"))
	c.await(traceID(1), "Publish", transferTurns("fallback"))
	c.await(traceID(1), "Publish", "dispatch", "probe/empty rejected")
	c.await(traceID(2), transferTurns("own"))

	postTraced(t, "http://"+address+"/granary.v1.EventService/Ask", "application/json", traceparent(3),
		`{"event": {"grain": "probe/ask", "type": "granary.probe.v1.Question", "json": {"value": 1, "to": "ask-to"}}}`)
	c.await(traceID(3), "Ask", transferTurns("ask"))

	postTraced(t, "http://"+address+"/v1/events", "application/cloudevents+json", "",
		`{"specversion": "1.0", "id": "1", "source": "test", "subject": "probe/ce", "type": "granary.probe.v1.Append",
		"traceparent": "`+traceparent(4)+`", "data": {"value": 1, "to": "ce-to"}}`)
	c.await(traceID(4), transferTurns("ce"))

	stream, err := events.PublishStream(metadata.AppendToOutgoingContext(t.Context(), "traceparent", traceparent(5)))
	must(t, err)
	must(t, stream.Send(&granaryv1.PublishStreamRequest{Producer: &granaryv1.Producer{Id: "p", Epoch: 1},
		Batch: 1, FirstSequence: 1, Events: []*granaryv1.Event{transfer(t, "stream", "")}}))
	c.await(traceID(5), transferTurns("stream"))
	must(t, stream.CloseSend())

	// A turn that a crash loses is reported again. A read waits for its commit.
	reads := granaryv1.NewGrainServiceClient(p.dial(t))
	for _, key := range []string{"grpc", "own", "fallback", "ask", "ce", "stream"} {
		_, err = reads.Get(t.Context(), &granaryv1.GetRequest{Grain: "probe/" + key + "-to"})
		must(t, err)
	}

	// After a crash, neither the replay nor a retry in another trace may report the turn again.
	must(t, p.cmd.Process.Kill())
	p.end(t)
	before := c.paths()
	p = prepareNode(t, append(args, "--tracing-ratio", "1")...)
	p.cmd.Env = append(p.cmd.Env, "OTEL_BSP_SCHEDULE_DELAY=600000") // only the shutdown exports
	p.start(t)
	events = granaryv1.NewEventServiceClient(p.dial(t))
	if result := publish(unsampled, transfer(t, "own", traceparent(6))); !result.Duplicate {
		t.Errorf("a retry with another traceparent is not a duplicate: %v", result)
	}
	rejected.Grain = "probe/own"
	publish("", rejected)
	stopTraced(t, p)
	want := append(before, traceID(6)+" > dispatch",
		"Publish", "Publish > dispatch", "Publish > dispatch > probe/own rejected")
	slices.Sort(want)
	if got := strings.Join(c.paths(), "\n"); got != strings.Join(want, "\n") || strings.Contains(got, "untraced") {
		t.Errorf("unexpected spans:\n%s", got)
	}
	newShell(t).run("granary verify --data-dir " + dir)
}

func TestTracingAcrossNodes(t *testing.T) {
	t.Parallel()
	c, prefix := newCollector(t), reservePorts(t)
	for i := range 3 {
		at := fmt.Sprint(prefix, i)
		p := prepareNode(t, "start", "--data-dir", t.TempDir(), "--node-name", fmt.Sprint("n", i), "--insecure",
			"--listen", at+"80", "--listen-peer", at+"81", "--listen-gossip", at+"82",
			"--join", prefix+"082", "--bootstrap-expect", "3", "--tracing-endpoint", c.URL)
		must(t, p.cmd.Start())
		t.Cleanup(func() { _, _ = p.cmd.Process.Kill(), p.cmd.Wait() })
	}
	conn, err := client.Dial(prefix + "080")
	must(t, err)
	defer conn.Close()
	producer, err := client.NewProducer(conn, client.ProducerOptions{MaxBackoff: time.Second / 10, GiveUp: time.Minute})
	must(t, err)
	defer producer.Close()

	// Leaders may take a while to spread over the nodes.
	forwarded, sent := false, false
	for n, start := 1, time.Now(); !forwarded || !sent; n++ {
		if time.Since(start) > time.Minute {
			t.Fatalf("crossed nodes: an event %v, a send %v", forwarded, sent)
		}
		key := fmt.Sprint(n)
		must(t, producer.Publish(t.Context(), transfer(t, key, traceparent(n)), func(client.Result) {}))
		must(t, producer.Flush(t.Context()))
		c.await(traceID(n), transferTurns(key))
		c.mu.Lock()
		for _, s := range c.spans {
			if parent, ok := c.spans[s.parent]; ok && parent.node != s.node {
				forwarded, sent = forwarded || parent.label == "dispatch", sent || parent.label != "dispatch"
			}
		}
		c.mu.Unlock()
	}
}

func TestTracingReportsAbandonedTurn(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	p := prepareNode(t, "dev", "--listen", "127.0.0.1:0", "--turn-limit", "100ms",
		"--tracing-endpoint", c.URL, "--tracing-ratio", "1")
	p.cmd.Env = append(p.cmd.Env, asNode+"=trap")
	p.start(t)
	_, err := granaryv1.NewEventServiceClient(p.dial(t)).Publish(t.Context(),
		&granaryv1.PublishRequest{Events: []*granaryv1.Event{trapEvent("trap/a", "loop")}})
	must(t, err)
	c.await("Publish", "dispatch", "trap/a dead_letter")
}

func TestTracingSurvivesCollectorFailure(t *testing.T) {
	t.Parallel()
	refused := make(chan struct{}, 100)
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		refused <- struct{}{}
	}))
	defer broken.Close()
	p := prepareNode(t, "dev", "--listen", "127.0.0.1:0", "--tracing-endpoint", broken.URL)
	p.start(t)
	for _, key := range []string{"a", "b"} {
		_, err := granaryv1.NewEventServiceClient(p.dial(t)).Publish(t.Context(),
			&granaryv1.PublishRequest{Events: []*granaryv1.Event{transfer(t, key, traceparent(1))}})
		must(t, err)
		select {
		case <-refused:
		case <-time.After(30 * time.Second):
			t.Fatal("no export")
		}
	}
	stopTraced(t, p)
	if strings.Count(p.said.String(), "cannot export spans") != 1 {
		t.Errorf("want one warning in:\n%s", p.said)
	}
}

func TestTracingWithAuthentication(t *testing.T) {
	t.Parallel()
	c, s := newCollector(t), newShell(t)
	s.run(`"$TEST_BINARY" cert init certs --hosts localhost`)
	p := prepareNode(t, "start", "--data-dir", t.TempDir(), "--certs-dir", s.dir+"/certs", "--tracing-endpoint", c.URL,
		"--listen", s.prefix+"080", "--listen-peer", s.prefix+"081", "--listen-gossip", s.prefix+"082")
	p.start(t)
	token := strings.TrimSpace(s.run("granary auth key create app --role publish --certs-dir certs"))
	transport := &http.Transport{TLSClientConfig: trustCA(t, s.dir+"/certs"), DisableKeepAlives: true}
	for i, token := range []string{"wrong", token} {
		req, err := http.NewRequest(http.MethodPost, "https://"+p.address+"/granary.v1.EventService/Publish",
			strings.NewReader(`{"events": [{"grain": "probe/a", "type": "granary.probe.v1.Append",
			"json": {"value": 1, "to": "a-to"}}]}`))
		must(t, err)
		req.Header = http.Header{
			"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}, "Traceparent": {traceparent(i + 1)},
		}
		res, err := transport.RoundTrip(req)
		must(t, err)
		res.Body.Close()
	}
	c.await(traceID(2), "Publish", transferTurns("a"))
	if got := strings.Join(c.paths(), "\n"); strings.Contains(got, traceID(1)) {
		t.Errorf("an unauthenticated call created spans:\n%s", got)
	}
}
