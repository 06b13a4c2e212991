package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	postgresPayments = `
CREATE TABLE payments (at bigint, cents int, id text PRIMARY KEY, card text, merchant text, device text, ip text);
CREATE INDEX ON payments (card, at);
CREATE INDEX ON payments (merchant, at);
CREATE INDEX ON payments (device, at)`

	postgresAddPayments = `
INSERT INTO payments
SELECT * FROM unnest($1::bigint[], $2::int[], $3::text[], $4::text[], $5::text[], $6::text[], $7::text[])
ON CONFLICT (id) DO NOTHING`
)

// sqlAggregates has the expression of each aggregate, for a column $x and a filter $f.
var sqlAggregates = map[string]string{
	"count":    "count(*) $f",
	"sum":      "coalesce(sum($x) $f, 0)",
	"avg":      "(avg($x) $f)::float8",
	"min":      "(min($x) $f)::bigint",
	"max":      "(max($x) $f)::bigint",
	"distinct": "count(DISTINCT $x) $f",
	"last":     "(array_agg($x ORDER BY at DESC) $f)[1]",
}

// postgresReadQuery computes all features of an entity in one scan of an index. key and at are expressions.
func postgresReadQuery(entity *appv1.EntitySpec, key, at string) string {
	var columns []string
	for _, f := range entity.Features {
		filter := fmt.Sprintf("FILTER (WHERE at > %s - %d)", at, f.WindowMicros)
		names := strings.NewReplacer("$x", f.Field.GetName(), "$f", filter)
		columns = append(columns, names.Replace(sqlAggregates[spec.AggregateName(f.Aggregate)]))
	}
	return fmt.Sprintf("SELECT %s FROM payments WHERE %s = %s AND at > %[4]s - %[5]d AND at <= %[4]s",
		strings.Join(columns, ", "), entity.Name, key, at, windowOf(entity))
}

type postgresFeatures struct{ conn *pgx.Conn }

func (s *postgresServer) openFeatures(ctx context.Context, n int) (clients []featureClient, _ error) {
	for range n {
		conn, err := s.open(ctx)
		if err != nil {
			return nil, err
		}
		clients = append(clients, postgresFeatures{conn})
	}
	_, err := s.conn.Exec(ctx, postgresPayments)
	return clients, err
}

func (c postgresFeatures) write(ctx context.Context, events []payment, _ bool) error {
	times, cents := make([]int64, len(events)), make([]int32, len(events))
	var texts [5][]string
	for i, p := range events {
		times[i], cents[i] = p.at, int32(p.cents)
		for column, text := range [...]string{p.id, p.card, p.merchant, p.device, p.ip} {
			texts[column] = append(texts[column], text)
		}
	}
	_, err := c.conn.Exec(ctx, postgresAddPayments, times, cents, texts[0], texts[1], texts[2], texts[3], texts[4])
	return err
}

func (c postgresFeatures) read(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error) {
	query := postgresReadQuery(entity, "$1", "$2::bigint")
	rows, _ := c.conn.Query(ctx, query, key, at) // CollectOneRow returns the error
	return pgx.CollectOneRow(rows, func(row pgx.CollectableRow) ([]any, error) { return row.Values() })
}
