package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// A million payments take minutes to store, so small-million measures each kind of load and question on one store.

// question is a statement with placeholders that each historian fills. Its first column adds up to the payments that it
// covers.
type question struct {
	figure    figure
	statement string
}

var (
	groupedQuestions = []question{
		{outcomeSeconds, "SELECT count(*), outcome FROM $table GROUP BY outcome"},
		{daySeconds, "SELECT count(*), outcome, $day FROM $table GROUP BY 2, 3"},
		{shopSeconds, "SELECT count(*), sum(cents), shop FROM $table GROUP BY shop"},
	}
	fraudQuestion = question{fraudSeconds, "SELECT count(*) FILTER (WHERE _fraud = 1), shop, $week, " +
		"avg(_fraud) FILTER (WHERE _fraud_mature) FROM $table GROUP BY 2, 3"}
)

// labelledApp is applied last, so that its label affects no other figure.
const labelledApp = smallApp + "labels: {fraud: {of: payment, otherwise: false, after: 1h}}\n"

// historian is a server whose stored decisions can be queried.
type historian interface {
	// ask returns the first column of the answer to a question.
	ask(ctx context.Context, statement string) ([]int64, error)
	// label adds the label of labelledApp, and compacts the data. The payments end at an event time.
	label(ctx context.Context, frauds []string, end int64) error
}

// measureQuestions asks each question once, and checks its answer against the payments that were sent.
func measureQuestions(ctx context.Context, s historian, sent payments, decisions int64, r result) error {
	askedDevice := sent.at(0).device
	var ofDevice int64
	var frauds []string
	for i := range sent.events {
		p := sent.at(i)
		if p.number == i && p.device == askedDevice {
			ofDevice++
		}
		if i%100 == 0 {
			frauds = append(frauds, p.id)
		}
	}
	for _, q := range groupedQuestions {
		err := q.measure(ctx, s, decisions, r)
		if err != nil {
			return err
		}
	}
	deviceQuestion := question{deviceSeconds,
		"SELECT CAST(1 AS bigint), * FROM $table WHERE device = '" + askedDevice + "'"}
	err := deviceQuestion.measure(ctx, s, ofDevice, r)
	if g, ok := s.(*smallGranary); ok && err == nil {
		err = g.measureBacktest(ctx, r)
	}
	if err == nil {
		err = s.label(ctx, frauds, sent.end())
	}
	if err != nil {
		return err
	}
	return fraudQuestion.measure(ctx, s, int64(len(frauds)), r)
}

func (q question) measure(ctx context.Context, s historian, want int64, r result) error {
	start := time.Now()
	counts, err := s.ask(ctx, q.statement)
	if err != nil {
		return fmt.Errorf("%s: %w", q.statement, err)
	}
	r[q.figure] = time.Since(start).Seconds()
	var got int64
	for _, n := range counts {
		got += n
	}
	if got != want {
		return fmt.Errorf("%s covers %d payments, want %d", q.statement, got, want)
	}
	return nil
}

func (s *smallGranary) label(ctx context.Context, frauds []string, end int64) error {
	err := s.apply(ctx, labelledApp)
	if err != nil {
		return err
	}
	reported := time.UnixMicro(end).UTC().Format(time.RFC3339Nano)
	for ids := range slices.Chunk(frauds, appBatch) {
		request := &appv1.SendEventsRequest{App: s.app, Event: "fraud_label", WaitAll: true}
		for _, id := range ids {
			request.Events = append(request.Events, fmt.Sprintf(`{"id":%q,"value":true,"at":%q}`, id, reported))
		}
		err := rpcretry.Call(ctx, stallTimeout, func() error {
			_, err := s.service.SendEvents(ctx, request)
			return err
		})
		if err != nil {
			return err
		}
	}
	return s.seal(ctx)
}

var granaryDialect = strings.NewReplacer("$table", "small_payment_decisions",
	"$day", "date(event_time)", "$week", "date_trunc('week', event_time)")

func (s *smallGranary) ask(ctx context.Context, statement string) (counts []int64, _ error) {
	request := &sqlv1.QueryRequest{Sql: granaryDialect.Replace(statement), MaxRows: 100 * shops}
	response, err := sqlv1.NewSQLServiceClient(s.conns[0]).Query(ctx, request)
	for _, row := range response.GetRows() {
		counts = append(counts, row.Values[0].GetInteger())
	}
	return counts, err
}

func (s *smallGranary) measureBacktest(ctx context.Context, r result) error {
	err := os.WriteFile(filepath.Join(s.host.dir, stricterFile), []byte(stricterApp), 0o644)
	if err != nil {
		return err
	}
	start := time.Now()
	err = s.cli(ctx, "app", "backtest", stricterFile)
	r[backtestSeconds] = time.Since(start).Seconds()
	return err
}
