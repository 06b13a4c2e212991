package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// paymentOperations read the history before they add to it, so that their results are known.
var paymentOperations = []operation{
	{name: "import", unit: "row", count: share(1), calls: 1, setup: true, next: (*bench).importPayments},
	{name: "compact", unit: "row", count: share(1), calls: 1, setup: true, next: func(*bench) call {
		c := cliCall("", "storage", "compact", "--wait")
		c.postgres = func(ctx context.Context, s *smallPostgres) (any, error) { return s.compact(ctx) }
		return c
	}},
	{name: "features", calls: 100, next: (*bench).readCard},
	{name: "sql-key", calls: 20, next: func(b *bench) call {
		p := b.payment()
		return sqlCall("SELECT sum(cents) FROM $table WHERE device = '" + p.device + "'").expect(b.payments.cents[p.device])
	}},
	{name: "sql-ungrouped", unit: "row", count: share(1), calls: 3, next: func(b *bench) call {
		return sqlCall("SELECT count(*), sum(cents) FROM $table").expect(b.payments.cents[""])
	}},
	{name: "sql-grouped", unit: "row", count: share(1), calls: 3, next: func(b *bench) call {
		shop := b.payment().merchant
		return sqlCall("SELECT shop, count(*), sum(cents) FROM $table GROUP BY shop").expect(b.payments.cents[shop])
	}},
	{name: "export", unit: "row", count: share(1), calls: 1, next: func(b *bench) call {
		c := cliCall("", "export", "small_payment_decisions", "--to", "decisions.parquet")
		c.postgres = func(ctx context.Context, s *smallPostgres) (any, error) {
			return s.conn.PgConn().CopyTo(ctx, io.Discard, "COPY payments TO STDOUT")
		}
		return c.expect(len(b.payments.all))
	}},
	{name: "backtest", unit: "row", count: share(1), calls: 1, next: func(b *bench) call {
		return cliCall("", "app", "backtest", stricterFile).expect(len(b.payments.all)).
			inPostgres("SELECT count(*), count(*) FILTER (WHERE cents > 5 * card_most) FROM payments")
	}, before: func(b *bench, _ context.Context) error {
		return os.WriteFile(b.path(stricterFile), []byte(stricterApp+strings.TrimPrefix(labelledApp, smallApp)), 0o644)
	}},
	{name: "backup", unit: "row", count: share(1), calls: 1,
		next:  func(*bench) call { return cliCall("", "backup", "create", "backups") },
		after: running("backup", "verify", "backups")},
	{name: "restore", unit: "row", count: share(1), calls: 1,
		before: running("backup", "create", "backups"),
		next:   func(*bench) call { return cliCall("", "restore", "backups", "--data-dir", "restored") },
		after:  (*bench).serveRestored},
	{name: "restart", calls: 1, before: (*bench).stopNode, next: (*bench).startNode},
	{name: "erase", calls: 1, next: (*bench).eraseCard},
	{name: "label", calls: 100, next: func(b *bench) call {
		id := b.payment().id
		return labelCall("small", "payment", "fraud", id).inPostgres("UPDATE payments SET rule = 'fraud' WHERE id = $1", id)
	}},
	{name: "decide", calls: 100, next: func(b *bench) call { return b.decide(1) }},
	{name: "decide-batch", unit: "event", count: fixed(appBatch), calls: 10,
		next: func(b *bench) call { return b.decide(appBatch) }},
}

// paymentHistory has ten payments per card, in the last five days.
type paymentHistory struct {
	all []payment
	// cents has the sum of each card, device and shop, and that of all under "".
	cents  map[string]int64
	erased map[string]bool
}

func (b *bench) importPayments() call {
	if b.payments == nil {
		b.payments = newPaymentHistory(b.random.Uint64(), b.size)
	}
	all := b.payments.all
	c := cliCall(lines("", len(all), func(i int) string { return all[i].json() }),
		"import", "app", "small", "payment", "-", "--history")
	c.postgres = func(ctx context.Context, s *smallPostgres) (any, error) {
		for batch := range slices.Chunk(all, appBatch) {
			_, err := s.query(ctx, batch, "count(*)")
			if err != nil {
				return nil, err
			}
		}
		return s.decided(ctx)
	}
	return c.expect(len(all))
}

func newPaymentHistory(seed uint64, size int) *paymentHistory {
	h := &paymentHistory{cents: map[string]int64{}, erased: map[string]bool{}}
	source := payments{seed: seed, cards: size / 10, small: true, random: true}
	for i := 0; len(h.all) < size; i++ {
		p := source.at(i)
		if p.number != i {
			continue
		}
		p.at = time.Now().Add(-5 * 24 * time.Hour / time.Duration(size) * time.Duration(size-len(h.all))).UnixMicro()
		h.all = append(h.all, p)
		for _, key := range []string{"", p.card, p.device, p.merchant} {
			h.cents[key] += p.cents
		}
	}
	return h
}

// payment returns a random one that is not erased.
func (b *bench) payment() payment {
	for {
		p := b.payments.all[b.random.IntN(b.size)]
		if !b.payments.erased[p.card] {
			return p
		}
	}
}

func (b *bench) readCard() call {
	card := b.payment().card
	return featuresCall("small", "card", card).expect(b.payments.cents[card]).
		inPostgres(postgresReadQuery(smallSpec.Entities[0], "$1", "$2::bigint"), card, time.Now().UnixMicro())
}

func (b *bench) decide(n int) call {
	batch, events := make([]payment, n), make([]string, n)
	for i := range batch {
		batch[i] = b.payment()
		batch[i].id, batch[i].at = b.id("new"), time.Now().UnixMicro()
		events[i] = batch[i].json()
	}
	c := sendCall("small", "payment", events...)
	c.postgres = func(ctx context.Context, s *smallPostgres) (any, error) { return s.query(ctx, batch, "*") }
	return c.expect(fmt.Sprintf("(?s)((approve|decline).*){%d}", n))
}

// eraseCard has no statement in PostgreSQL, whose DELETE leaves the copies in other rows.
func (b *bench) eraseCard() call {
	card := b.payment().card
	b.payments.erased[card] = true
	c := cliCall("", "app", "delete", "small", "card", card, "--with-owners", "--yes")
	c.rpc = unary[appv1.DeleteEntityResponse](appv1.AppService_DeleteEntity_FullMethodName,
		&appv1.DeleteEntityRequest{App: "small", Entity: "card", Key: card, WithOwners: true})
	return c.expect(`"existed":\s*true`)
}

func (b *bench) path(name string) string { return filepath.Join(b.node.host.dir, name) }

func (b *bench) stopNode(context.Context) error {
	h := b.node.host
	err := syscall.Kill(h.pids[0], syscall.SIGTERM)
	<-h.exited
	h.pids = nil
	return err
}

// startNode returns a call that ends with the node's first answer.
func (b *bench) startNode() call {
	read := b.readCard()
	start := func(ctx context.Context, conn grpc.ClientConnInterface) (reply any, err error) {
		err = b.node.startNode(0)
		if err != nil {
			return nil, err
		}
		err = b.node.host.await(ctx, func(ctx context.Context) (err error) {
			b.node.conns[0].ResetConnectBackoff()
			reply, err = read.rpc(ctx, conn)
			return err
		})
		return reply, err
	}
	return call{grpcOnly: start, want: read.want}
}

// serveRestored checks the restored directory, on which the later operations then run.
func (b *bench) serveRestored(ctx context.Context) error {
	data := b.path(dataDir(0))
	err := errors.Join(b.stopNode(ctx), os.RemoveAll(data), os.Rename(b.path("restored"), data))
	if err != nil {
		return err
	}
	start := b.startNode()
	reply, err := start.grpcOnly(ctx, b.node.conns[0])
	if err != nil {
		return err
	}
	return checkReplies([]call{start}, []any{reply})
}
