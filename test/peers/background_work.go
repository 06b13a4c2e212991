package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

type step func(*backgroundRun, context.Context) error

// phase is a kind of background work. Only work is measured, and the other steps are optional.
type phase struct {
	name                string
	before, work, after step
	// cancelable work leaves the same data whenever it stops.
	cancelable bool
}

const quiet = "quiet"

var phases = []phase{
	{name: quiet, work: (*backgroundRun).wait, cancelable: true},
	{name: "backfill", work: (*backgroundRun).addFeature, after: (*backgroundRun).removeFeature, cancelable: true},
	{name: "backtest", before: (*backgroundRun).writeStricterApp, work: (*backgroundRun).backtest, cancelable: true},
	{name: "sql", work: (*backgroundRun).scan, cancelable: true},
	{name: "import", before: (*backgroundRun).writePayments, work: (*backgroundRun).importPayments},
	{name: "sealing", work: (*backgroundRun).seal},
	{name: "erasure", work: (*backgroundRun).erase},
	{name: "split", work: (*backgroundRun).split},
	{name: "move", work: (*backgroundRun).addNode, cancelable: true}, // last, because the node stays
}

// Files in the host's directory.
const stricterFile, paymentsFile = "stricter.yaml", "payments.jsonl"

const stricterApp = smallApp + "      - {name: large, when: cents > 5 * card.most, then: review}\n"

const erasedCards = 100

func (b *backgroundRun) wait(ctx context.Context) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

func (b *backgroundRun) addFeature(ctx context.Context) error {
	const next = "  device:\n"
	source := strings.Replace(smallApp, next, "      least: {min: payment.cents, over: 1h}\n"+next, 1)
	// A canceled call could take effect after removeFeature.
	applying, cancel := context.WithTimeout(context.WithoutCancel(ctx), stallTimeout)
	defer cancel()
	applied, err := b.service.ApplyApp(applying, &appv1.ApplyAppRequest{Source: source, Confirm: true})
	if err != nil {
		return err
	}
	return awaitActive(ctx, b.service, applied, 250*time.Millisecond)
}

// removeFeature also cancels a pending backfill.
func (b *backgroundRun) removeFeature(ctx context.Context) error {
	return rpcretry.Call(ctx, stallTimeout, func() error {
		return b.apply(ctx, smallApp)
	})
}

func (b *backgroundRun) writeFile(name, text string) error {
	return os.WriteFile(filepath.Join(b.host.dir, name), []byte(text), 0o644)
}

func (b *backgroundRun) writeStricterApp(context.Context) error {
	return b.writeFile(stricterFile, stricterApp)
}

func (b *backgroundRun) backtest(ctx context.Context) error {
	return b.cli(ctx, "app", "backtest", stricterFile)
}

func (b *backgroundRun) scan(ctx context.Context) error {
	return b.cli(ctx, "sql", "SELECT shop, count(*), sum(cents) FROM small_payment GROUP BY shop")
}

// writePayments takes a tenth as many payments as the history has from the feed, so that the recount includes them.
func (b *backgroundRun) writePayments(context.Context) error {
	next := b.feed.feeds(1, b.v.history/10)[0]
	return b.writeFile(paymentsFile, strings.Join(next(nil).payments, "\n"))
}

func (b *backgroundRun) importPayments(ctx context.Context) error {
	return b.cli(ctx, "import", "app", b.app, "payment", paymentsFile, "--history")
}

// erase deletes cards from all parts of the history, except those of the recount, and rewrites their segments.
func (b *backgroundRun) erase(ctx context.Context) error {
	for card := checkedKeys; card < b.v.keys; card += max(b.v.keys/erasedCards, checkedKeys) {
		request := &appv1.DeleteEntityRequest{App: b.app, Entity: "card", Key: entityKey("card", card)}
		err := rpcretry.Call(ctx, stallTimeout, func() error {
			_, err := b.service.DeleteEntity(ctx, request)
			return err
		})
		if err != nil {
			return fmt.Errorf("deleting %s: %w", request.Key, err)
		}
	}
	return b.seal(ctx)
}

func (b *backgroundRun) split(ctx context.Context) error { return b.cli(ctx, "shard", "split", "1") }

// addNode waits until a new node has a replica of every shard. They are copied as in a move.
func (b *backgroundRun) addNode(ctx context.Context) error {
	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	b.ports = append(b.ports, ports...)
	err = b.startNode(b.v.nodes)
	if err != nil {
		return err
	}
	service := granaryv1.NewClusterServiceClient(b.conns[0])
	for {
		s, err := service.Status(ctx, &granaryv1.StatusRequest{})
		if err != nil {
			return err
		}
		if int(s.NodesUp) > b.v.nodes && s.Moves == 0 && s.ShardsUnderReplicated == 0 {
			return nil
		}
		err = sleep(ctx, 250*time.Millisecond)
		if err != nil {
			return err
		}
	}
}
