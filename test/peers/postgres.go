package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/granary-dev/granary/loadtest/measurements"
)

// The fill factor leaves room for heap-only updates.
const (
	postgresSchema = `
CREATE TABLE events (key text NOT NULL, payload bytea NOT NULL);
CREATE TABLE totals (key text PRIMARY KEY, count bigint, sum bigint, last bigint) WITH (fillfactor = 30)`

	postgresFold = `
ON CONFLICT (key) DO UPDATE SET count = t.count + excluded.count, sum = t.sum + excluded.sum, last = excluded.last`

	postgresWriteOne = `
WITH recorded AS (INSERT INTO events VALUES ($1, $3))
INSERT INTO totals AS t VALUES ($1, 1, $2, $2)` + postgresFold

	postgresWriteMany = `
WITH recorded AS (INSERT INTO events SELECT unnest($1::text[]), unnest($3::bytea[]))
INSERT INTO totals AS t SELECT key, count(*), sum(amount), (array_agg(amount))[count(*)]
FROM (SELECT unnest($1::text[]) AS key, unnest($2::int[]) AS amount) AS e GROUP BY key` + postgresFold

	postgresRead = `
SELECT coalesce(records, 0), coalesce(count, 0), coalesce(sum, 0), coalesce(last, 0)
FROM unnest($1::text[]) WITH ORDINALITY AS k (key, n)
LEFT JOIN totals USING (key) LEFT JOIN (SELECT key, count(*) AS records FROM events GROUP BY key) AS e USING (key)
ORDER BY n`
)

var postgresSettings = []string{
	"listen_addresses=127.0.0.1", "unix_socket_directories=", "fsync=on", "synchronous_commit=on",
	"shared_buffers=1GB", "wal_buffers=64MB", "max_wal_size=16GB", "wal_level=minimal", "max_wal_senders=0", "jit=off",
	"plan_cache_mode=force_generic_plan",
	"enable_sort=off", // hash aggregation keeps the order of a key's amounts, which the recount verifies
}

// replicationSettings override those. As with three Raft replicas, a commit waits for the fsync of one other server.
var replicationSettings = []string{
	"wal_level=replica", "max_wal_senders=10", "wal_keep_size=16GB", "synchronous_standby_names=ANY 1 (*)",
}

type postgresServer struct {
	connections
	conn *pgx.Conn
	open func(context.Context) (*pgx.Conn, error)
}

func startPostgres(ctx context.Context, h *host, v variant) (server, error) {
	url, err := launchPostgres(ctx, h, v.nodes-1)
	if err != nil {
		return nil, err
	}
	open := func(ctx context.Context) (*pgx.Conn, error) {
		conn, err := pgx.Connect(ctx, url)
		if err == nil {
			h.onClose(func() { _ = conn.Close(context.Background()) })
		}
		return conn, err
	}
	s := &postgresServer{connections: connections{v: v}, open: open}
	if err := h.await(ctx, func(ctx context.Context) (err error) {
		s.conn, err = open(ctx)
		return err
	}); err != nil {
		return nil, err
	}
	var durable bool
	if err := s.conn.QueryRow(ctx, `SELECT current_setting('fsync') = 'on' AND
		current_setting('synchronous_commit') = 'on'`).Scan(&durable); err != nil || !durable {
		return nil, errors.Join(err, errors.New("postgres does not sync every commit; check PGOPTIONS"))
	}
	if v.nodes > 1 {
		err = h.await(ctx, func(ctx context.Context) error { return s.checkStandbys(ctx, v.nodes-1) })
		if err != nil {
			return nil, err
		}
	}
	if v.small {
		return startSmallPostgres(ctx, s)
	}
	s.dial = func(ctx context.Context) (writer, error) {
		conn, err := open(ctx)
		// pgx prepares a statement on its first use and sends the parameters in binary form.
		return func(events []measurements.Measurement) (err error) {
			keys, amounts := make([]string, len(events)), make([]int32, len(events))
			for i, m := range events {
				keys[i], amounts[i] = keyName(m.Probe), int32(m.Amount)
			}
			if data := payloads(events, v.payload); len(events) == 1 {
				_, err = conn.Exec(ctx, postgresWriteOne, keys[0], amounts[0], data[0])
			} else {
				_, err = conn.Exec(ctx, postgresWriteMany, keys, amounts, data)
			}
			return err
		}, err
	}
	schema := postgresSchema
	if v.indexed { // a key's history can be read without a scan, as in Granary and Redis
		schema += "; CREATE INDEX ON events (key)"
	}
	_, err = s.conn.Exec(ctx, schema)
	return s, err
}

// launchPostgres creates and starts a primary and its standbys, and returns the primary's URL.
func launchPostgres(ctx context.Context, h *host, standbys int) (string, error) {
	program, err := findProgram("postgres")
	if err != nil {
		return "", err
	}
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		nobody, err := user.Lookup("nobody")
		if err != nil {
			return "", err
		}
		uid, uidErr := strconv.Atoi(nobody.Uid)
		gid, gidErr := strconv.Atoi(nobody.Gid)
		if err := errors.Join(uidErr, gidErr, os.Chown(h.dir, uid, gid)); err != nil {
			return "", err
		}
		h.user = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	password, passwordFile, data := rand.Text(), filepath.Join(h.dir, "password"), filepath.Join(h.dir, "data")
	if err := os.WriteFile(passwordFile, []byte(password), 0o644); err != nil { // the directory is private
		return "", err
	}
	if err := h.command(ctx, filepath.Join(filepath.Dir(program), "initdb"), "--pgdata", data, "--no-sync",
		"--locale=C", "--username=bench", "--auth=scram-sha-256", "--pwfile", passwordFile).Run(); err != nil {
		return "", fmt.Errorf("initdb in %s, which its user must be able to reach: %w", h.dir, err)
	}
	ports, err := freePorts(1 + standbys)
	if err != nil {
		return "", err
	}
	url := "postgres://bench:" + password + "@" + loopback(ports[0]) + "/postgres?sslmode=disable"
	settings := postgresSettings
	if standbys > 0 {
		settings = slices.Concat(settings, replicationSettings)
	}
	start := func(dir, port string) error {
		args := []string{"-D", dir, "-p", port}
		for _, setting := range settings {
			args = append(args, "-c", setting)
		}
		return h.start(syscall.SIGQUIT, program, args...)
	}
	err = start(data, ports[0])
	h.environ = append(h.environ, "PGPASSWORD="+password)
	for i := 1; i <= standbys && err == nil; i++ {
		err = h.await(ctx, func(context.Context) error { // the copy may outlast an attempt's timeout
			return h.command(ctx, filepath.Join(filepath.Dir(program), "pg_basebackup"), "--pgdata", dataDir(i),
				"--host=127.0.0.1", "--port", ports[0], "--username=bench", "--write-recovery-conf", "--checkpoint=fast",
				"--no-sync").Run()
		})
		if err == nil {
			err = start(dataDir(i), ports[i])
		}
	}
	return url, err
}

func (s *postgresServer) checkStandbys(ctx context.Context, want int) error {
	const query = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'"
	var got int
	err := s.conn.QueryRow(ctx, query).Scan(&got)
	if err == nil && got != want {
		return fmt.Errorf("%d of %d standbys are in the quorum", got, want)
	}
	return err
}

func (s *postgresServer) read(ctx context.Context, keys []uint32) ([]total, error) {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = keyName(key)
	}
	rows, _ := s.conn.Query(ctx, postgresRead, names) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (t total, err error) {
		err = row.Scan(&t.records, &t.count, &t.sum, &t.last)
		return t, err
	})
}
