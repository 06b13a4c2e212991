package main

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A batch holds the locks of all its keys, so more connections would only wait for each other.
const postgresStreams, postgresCalls = 8, 16

// postgresDecide is what a team would write instead of smallApp. A row has a payment, its decision and its features.
// Locks make concurrent payments of a card or device count each other. A shop's features may be a second old.
const postgresDecide = `
CREATE TABLE payments (at bigint, cents int, $columns,
  id text PRIMARY KEY, card text, device text, shop text, outcome text, rule text);
CREATE INDEX ON payments (card, at) INCLUDE (cents, shop);
CREATE INDEX ON payments (device, at) INCLUDE (card);
CREATE INDEX ON payments (shop, at) INCLUDE (cents);
CREATE UNLOGGED TABLE shops (shop text PRIMARY KEY, tries bigint, mean float8, due timestamptz) WITH (fillfactor = 20);

CREATE FUNCTION decide(ids text[], times bigint[], cards text[], devices text[], shop_keys text[], amounts int[])
RETURNS SETOF payments LANGUAGE plpgsql SET enable_seqscan = off SET enable_sort = on AS $$
DECLARE
  p payments;
  refresh_at timestamptz;
BEGIN
  PERFORM pg_advisory_xact_lock(hash)
    FROM (SELECT hashtextextended(unnest(cards || devices), 0) AS hash ORDER BY 1) AS sorted;
  FOR i IN 1..cardinality(ids) LOOP
    p.id := ids[i]; p.at := times[i]; p.cents := amounts[i];
    p.card := cards[i]; p.device := devices[i]; p.shop := shop_keys[i];
    $card;
    $device;
    SELECT tries, mean, due INTO p.shop_tries, p.shop_mean, refresh_at FROM shops WHERE shop = p.shop;
    IF refresh_at IS NULL OR refresh_at < clock_timestamp() AND pg_try_advisory_xact_lock(1, hashtext(p.shop)) THEN
      $shop;
      IF pg_try_advisory_xact_lock(1, hashtext(p.shop)) THEN
        INSERT INTO shops VALUES (p.shop, p.shop_tries, p.shop_mean, clock_timestamp() + interval '1 second')
          ON CONFLICT (shop) DO UPDATE SET tries = excluded.tries, mean = excluded.mean, due = excluded.due;
      END IF;
    END IF;
    p.rule := CASE WHEN p.card_tries_10m >= 10 THEN 'burst' WHEN p.device_cards >= 5 THEN 'ring' ELSE '' END;
    p.outcome := CASE p.rule WHEN 'burst' THEN 'decline' WHEN 'ring' THEN 'review' ELSE 'approve' END;
    INSERT INTO payments VALUES (p.*) ON CONFLICT (id) DO NOTHING;
    IF NOT FOUND THEN
      SELECT * INTO p FROM payments WHERE id = p.id;
    END IF;
    RETURN NEXT p;
  END LOOP;
END $$`

const postgresCardTotals = `
SELECT count(at), coalesce(sum(cents), 0) FROM unnest($1::text[]) WITH ORDINALITY AS k (card, n)
LEFT JOIN (SELECT * FROM payments WHERE at <= $2) AS p USING (card) GROUP BY n ORDER BY n`

// smallPostgres decides with postgresDecide.
type smallPostgres struct {
	*postgresServer
	// columns has the features, in the order of smallApp.
	columns []string
	// streams and calls are pools of connections.
	streams, calls chan *pgx.Conn
}

func startSmallPostgres(ctx context.Context, p *postgresServer) (server, error) {
	s := &smallPostgres{postgresServer: p, streams: make(chan *pgx.Conn, postgresStreams),
		calls: make(chan *pgx.Conn, postgresCalls)}
	for _, pool := range []chan *pgx.Conn{s.streams, s.calls} {
		for range cap(pool) {
			conn, err := s.open(ctx)
			if err != nil {
				return nil, err
			}
			pool <- conn
		}
	}
	_, err := s.conn.Exec(ctx, s.schema())
	return s, err
}

// schema also sets the columns.
func (s *smallPostgres) schema() string {
	text := postgresDecide
	var definitions []string
	for _, entity := range smallSpec.Entities {
		var targets []string
		for _, f := range entity.Features {
			column, kind := entity.Name+"_"+f.Name, "bigint"
			if spec.AggregateName(f.Aggregate) == "avg" {
				kind = "float8"
			}
			s.columns, definitions = append(s.columns, column), append(definitions, column+" "+kind)
			targets = append(targets, "p."+column)
		}
		query := postgresReadQuery(entity, "p."+entity.Name, "p.at") + " INTO " + strings.Join(targets, ", ")
		text = strings.Replace(text, "$"+entity.Name, query, 1)
	}
	return strings.Replace(text, "$columns", strings.Join(definitions, ", "), 1)
}

// query decides on payments, and selects something of their rows.
func (s *smallPostgres) query(ctx context.Context, payments []payment, selected string) ([][]any, error) {
	times, cents := make([]int64, len(payments)), make([]int32, len(payments))
	var texts [4][]string
	for i, p := range payments {
		times[i], cents[i] = p.at, int32(p.cents)
		for column, text := range [...]string{p.id, p.card, p.device, p.merchant} {
			texts[column] = append(texts[column], text)
		}
	}
	pool := s.streams
	if len(payments) == 1 {
		pool = s.calls
	}
	conn := <-pool
	defer func() { pool <- conn }()
	return collect(conn.Query(ctx, "SELECT "+selected+" FROM decide($1, $2, $3, $4, $5, $6)",
		texts[0], times, texts[1], texts[2], texts[3], cents))
}

func collect(rows pgx.Rows, _ error) ([][]any, error) { // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) ([]any, error) { return row.Values() })
}

// connect returns a sender to which, as in Granary, only single payments get their decisions back.
func (s *smallPostgres) connect(ctx context.Context, _ int) (sender, error) {
	return func(b batch, done func(error)) {
		selected := "count(*)"
		if len(b.fields) == 1 {
			selected = "*"
		}
		_, err := s.query(ctx, b.fields, selected)
		done(err)
	}, nil
}

func (s *smallPostgres) decide(ctx context.Context, payments []payment) (decisions []decision, _ error) {
	rows, err := s.query(ctx, payments, "outcome, rule, "+strings.Join(s.columns, ", "))
	for _, row := range rows {
		decisions = append(decisions, decision{row[0].(string), row[1].(string), row[2:]})
	}
	return decisions, err
}

func (s *smallPostgres) features(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error) {
	rows, err := collect(s.conn.Query(ctx, postgresReadQuery(entity, "$1", "$2::bigint"), pgx.QueryExecModeExec, key, at))
	if err != nil {
		return nil, err
	}
	return rows[0], nil
}

func (s *smallPostgres) read(ctx context.Context, keys []uint32) ([]total, error) {
	cards := make([]string, len(keys))
	for i, key := range keys {
		cards[i] = entityKey("card", int(key))
	}
	rows, _ := s.conn.Query(ctx, postgresCardTotals, cards, firstWeek) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (t total, err error) {
		err = row.Scan(&t.count, &t.sum)
		return t, err
	})
}

func (s *smallPostgres) decided(ctx context.Context) (n int64, err error) {
	err = s.conn.QueryRow(ctx, "SELECT count(*) FROM payments").Scan(&n)
	return n, err
}

// compact does what autovacuum would in time, and returns the size of the table with its indexes.
func (s *smallPostgres) compact(ctx context.Context) (size float64, err error) {
	for _, statement := range []string{"VACUUM ANALYZE payments", "CHECKPOINT", "SET enable_sort = on"} {
		_, err = s.conn.Exec(ctx, statement)
		if err != nil {
			return 0, err
		}
	}
	err = s.conn.QueryRow(ctx, "SELECT pg_total_relation_size('payments')::float8").Scan(&size)
	return size, err
}

// label stores the label in the payment's row, which is the fastest form to query.
func (s *smallPostgres) label(ctx context.Context, frauds []string, end int64) error {
	_, err := s.conn.Exec(ctx, "ALTER TABLE payments ADD _fraud int DEFAULT 0, ADD _fraud_mature boolean DEFAULT true")
	if err == nil {
		young := end - time.Hour.Microseconds()
		_, err = s.conn.Exec(ctx, "UPDATE payments SET _fraud = NULL, _fraud_mature = false WHERE at > $1", young)
	}
	if err == nil {
		_, err = s.conn.Exec(ctx, "UPDATE payments SET _fraud = 1 WHERE id = ANY($1)", frauds)
	}
	if err == nil {
		_, err = s.compact(ctx)
	}
	return err
}

// The table has its times in Unix microseconds, and 1970 began three days after a Monday.
var postgresDialect = strings.NewReplacer("$table", "payments",
	"$day", "at / 86400000000", "$week", "(at / 86400000000 + 3) / 7")

func (s *smallPostgres) ask(ctx context.Context, query string) (counts []int64, _ error) {
	rows, err := collect(s.conn.Query(ctx, postgresDialect.Replace(query)))
	for _, row := range rows {
		counts = append(counts, row[0].(int64))
	}
	return counts, err
}
