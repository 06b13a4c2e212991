package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// A million payments take minutes to store, so small-million measures each kind of load and question on one store.

// askedDevice has the first payment, and those of its card.
const askedDevice = "d0"

// question is a statement on a table %s. Its first column adds up to the payments that it covers.
type question struct {
	figure    figure
	statement string
	// oneDevice says that it covers those of askedDevice, and not all.
	oneDevice bool
}

var questions = []question{
	{outcomeSeconds, "SELECT count(*), outcome FROM %s GROUP BY outcome", false},
	{shopSeconds, "SELECT count(*), sum(cents), shop FROM %s GROUP BY shop", false},
	{deviceSeconds, "SELECT CAST(1 AS bigint), * FROM %s WHERE device = '" + askedDevice + "'", true},
}

// historian is a server whose stored decisions can be queried.
type historian interface {
	// ask returns the first column of the answer to a question.
	ask(ctx context.Context, statement string) ([]int64, error)
}

// measureCalls adds the figures of single calls. In Granary they share one connection of the Go client.
func (l *load) measureCalls(ctx context.Context, f *appFeed, s server, h *host, r result) error {
	send, err := s.connect(ctx, 0)
	if err != nil {
		return err
	}
	l.batch, l.senders = 1, slices.Repeat([]sender{send}, callers)
	for _, l.lanes = range []int{callers, 1} {
		l.feeds = f.feeds(l.lanes, l.batch)
		l.profile = strings.Replace(l.profile, ".pprof", fmt.Sprintf("-%d.pprof", l.lanes), 1)
		calls, err := l.observe(ctx, s, h)
		if err != nil {
			return err
		}
		if l.lanes == 1 {
			r[callP50] = calls[p50]
		} else {
			r[callerRate] = calls[rate]
		}
	}
	return nil
}

// measureQuestions asks each question once, and checks its answer against the payments that were sent.
func measureQuestions(ctx context.Context, s historian, sent payments, decisions int64, r result) error {
	var ofDevice int64
	for i := range sent.events {
		if p := sent.at(i); p.number == i && p.device == askedDevice {
			ofDevice++
		}
	}
	for _, q := range questions {
		start := time.Now()
		counts, err := s.ask(ctx, q.statement)
		if err != nil {
			return fmt.Errorf("%s: %w", q.statement, err)
		}
		r[q.figure] = time.Since(start).Seconds()
		got, want := int64(0), decisions
		for _, n := range counts {
			got += n
		}
		if q.oneDevice {
			want = ofDevice
		}
		if got != want {
			return fmt.Errorf("%s covers %d payments, want %d", q.statement, got, want)
		}
	}
	if g, ok := s.(*smallGranary); ok {
		return g.measureBacktest(ctx, r)
	}
	return nil
}

func (s *smallGranary) ask(ctx context.Context, statement string) (counts []int64, _ error) {
	request := &sqlv1.QueryRequest{Sql: fmt.Sprintf(statement, "small_payment_decisions"), MaxRows: 2 * shops}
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
