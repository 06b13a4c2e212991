package gateway_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const labelledApp = `
events:
  visit: {fields: {id: int, user: string}, id: id}
  report: {fields: {id: int, user: string}}
  shipping_label: {fields: {id: int, user: string}}
labels: {fraud: {of: visit, by: report.id}}
entities: {user: {key: user, features: {visits: {count: visit}}}}
`

func TestAnalystSendsOnlyLabels(t *testing.T) {
	t.Parallel()
	s, log := startSecured(t), &callLog{}
	for _, name := range []string{"a", "ab"} {
		s.admin.expect("", applyApp, &appv1.ApplyAppRequest{Source: "app: " + name + labelledApp})
	}
	s.admin.expect("", sendEvents, visits(0, 1))
	token := s.key("kim", "analyst:app/a", "read:app/ab")
	byKey, byCertificate := s.admin.withToken(token), s.admin.withCertificate(s.certificate(time.Hour, "analyst:app/a"))
	options := orPanic(client.Credentials{CAFile: filepath.Join(s.dir, "ca.crt"), Token: token}.DialOptions())
	conn := orPanic(client.Dial(s.serve(log.install).addr, options...))
	testkit.Cleanup(t, func() { _ = conn.Close() })

	type batch = *appv1.SendEventsRequest
	route := func(b batch) string { return "/apps/" + b.App + "/events/" + b.Event }
	transports := map[string]func(batch) failure{
		"gRPC":        func(b batch) failure { return byKey.call(sendEvents, b) },
		"certificate": func(b batch) failure { return byCertificate.call(sendEvents, b) },
		"stream":      func(b batch) failure { return byKey.call(streamEvents, &appv1.StreamEventsRequest{Batch: b}) },
		"Connect":     func(b batch) failure { return byKey.fetch(sendEvents, "application/json", body(t, b)) },
		"route":       func(b batch) failure { return byKey.fetch(route(b), "application/json", b.Events[0]) },
		"large body": func(b batch) failure {
			return byKey.fetch(route(b), "application/json", b.Events[0]+strings.Repeat(" ", 40<<10))
		},
		"CloudEvents": func(b batch) failure {
			return byKey.fetch(route(b), "application/cloudevents+json",
				`{"specversion":"1.0","id":"1","source":"s","type":"fraud_label","data":`+b.Events[0]+`}`)
		},
		"multiplexed": func(b batch) failure {
			var err error
			testkit.Eventually(t, "a multiplexed call", func() bool {
				_, err = appv1.NewAppServiceClient(conn).SendEvents(t.Context(), b)
				return log.multiplexed.Load()
			})
			return grpcFailure(err)
		},
	}
	events := []string{`{"id":1,"user":"u","value":true}`}
	label := &appv1.SendEventsRequest{App: "a", Event: "fraud_label", Events: events}
	for transport, send := range transports {
		if f := send(label); f.code != 0 {
			t.Errorf("%s, a label: %+v", transport, f)
		}
		for target := range strings.FieldsSeq("a/visit a/report a/shipping_label a/x_label ab/fraud_label x/fraud_label") {
			name, event, _ := strings.Cut(target, "/")
			f := send(&appv1.SendEventsRequest{App: name, Event: event, Events: events})
			if f.reason != denied || f.metadata["role"] != "publish:app/"+name {
				t.Errorf("%s, %s: %+v", transport, target, f)
			}
		}
	}
	if !strings.Contains(s.logged(), `event:\"fraud_label\" labels:1 ids:[\"1\"]`) {
		t.Errorf("the audit log lacks the labels: %s", s.logged())
	}
	expectAnswers(t, byCertificate.streamBatches(label, visits(1, 1)), denied, 1)
	label.History = true
	byKey.expect(denied, sendEvents, label)
	label.History, label.ImportId = false, "5f2c"
	byKey.expect(denied, sendEvents, label)
	label.ImportId, label.Events = "", []string{events[0], `{"id":0,"value":true,"imported":true}`}
	byKey.expect(denied, sendEvents, label)
	s.expectVisits(1)
}
