//go:build linux || darwin

package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// walletCall is a client's call with its outcome. A release has the id and the cents of its hold.
type walletCall struct {
	wallet, method, id, to string
	cents, seconds         int

	result, rejection string
	// fee is nil if the script was edited during the call.
	fee *int
}

func (c walletCall) arguments() string {
	switch c.method {
	case "transfer":
		return fmt.Sprintf(`{"id":%q,"cents":%d,"to":%q}`, c.id, c.cents, c.to)
	case "hold":
		return fmt.Sprintf(`{"id":%q,"cents":%d,"seconds":%d}`, c.id, c.cents, c.seconds)
	case "release":
		return fmt.Sprintf(`{"id":%q}`, c.id)
	}
	return fmt.Sprintf(`{"id":%q,"cents":%d}`, c.id, c.cents)
}

// wallet is the state of an actor of [walletScript].
type wallet struct {
	Balance, Fees int
	Holds         map[string]int
	Log           []string

	actor *appv1.GetActorResponse
}

func (w wallet) idle() error {
	soon := func(t *appv1.ActorTimer) bool { return time.Until(t.Due.AsTime()) < time.Hour }
	if w.actor.Waiters > 0 || len(w.actor.Requests) > 0 || slices.ContainsFunc(w.actor.Timers, soon) {
		return fmt.Errorf("a wallet still waits: %v", w.actor)
	}
	return nil
}

// walletModel has the wallets that follow from the acknowledged calls, with their logs in any order.
type walletModel map[string]*wallet

func (m walletModel) book(key, effect, id string, cents int) {
	m[key].Balance += cents
	m[key].Log = append(m[key].Log, effect+" "+id)
}

// add applies a call that was not rejected. Holds stay until [walletModel.expire].
func (m walletModel) add(c walletCall, fee int) {
	switch c.method {
	case "deposit":
		m.book(c.wallet, "deposited", c.id, c.cents)
	case "hold":
		m.book(c.wallet, "held", c.id, -c.cents)
	case "release":
		m.book(c.wallet, "released", c.id, c.cents)
	case "transfer":
		m.book(c.wallet, "sent", c.id, -c.cents-fee)
		m[c.wallet].Fees += fee
		if c.cents%7 == 0 || c.cents%11 == 0 {
			m.book(c.wallet, "refunded", c.id, c.cents)
			return
		}
		m.book(c.to, "received", c.id, c.cents)
		m.book(c.wallet, "confirmed", c.id, 0)
	}
}

// expire ends a short hold that was not released.
func (m walletModel) expire(c walletCall) {
	switch {
	case slices.Contains(m[c.wallet].Log, "released "+c.id):
	case c.seconds == longHold:
		m[c.wallet].Holds[c.id] = c.cents
	default:
		m.book(c.wallet, "expired", c.id, c.cents)
	}
}

// firstEffects has what each method logs in its own turn.
var firstEffects = map[string]string{"deposit": "deposited", "transfer": "sent", "hold": "held", "release": "released"}

// checkWallets checks that each acknowledged call has taken effect once, as its result says, and that nothing else has.
func checkWallets(calls []walletCall, found map[string]wallet) error {
	model := walletModel{}
	for key := range found {
		model[key] = &wallet{Holds: map[string]int{}}
	}
	calls = slices.DeleteFunc(calls, func(c walletCall) bool { return c.rejection != "" })
	for _, c := range calls {
		var receipt struct{ Position, Fee int }
		err := json.Unmarshal([]byte(c.result), &receipt)
		switch logged := slices.Index(found[c.wallet].Log, firstEffects[c.method]+" "+c.id); {
		case err != nil || logged != receipt.Position:
			return fmt.Errorf("%+v has position %d in the log %q", c, logged, found[c.wallet].Log)
		case c.fee != nil && *c.fee != receipt.Fee:
			return fmt.Errorf("%+v ran an outdated script; want the fee %d", c, *c.fee)
		}
		model.add(c, receipt.Fee)
	}
	for _, c := range calls {
		if c.method == "hold" {
			model.expire(c)
		}
	}
	for key, w := range found {
		err := compareWallets(w, *model[key])
		if err != nil {
			return fmt.Errorf("wallet %s: %w", key, err)
		}
	}
	return errors.Join(checkTotal(found), checkOrder(found))
}

func compareWallets(got, want wallet) error {
	var timers []string
	for _, t := range got.actor.Timers {
		timers = append(timers, t.Name)
	}
	gotLog, wantLog := slices.Sorted(slices.Values(got.Log)), slices.Sorted(slices.Values(want.Log))
	switch {
	case !slices.Equal(gotLog, wantLog):
		return fmt.Errorf("has the effects\n%q, want\n%q", gotLog, wantLog)
	case got.Balance != want.Balance || got.Balance < 0 || got.Fees != want.Fees:
		return fmt.Errorf("has %d cents and %d of fees, want %d and %d", got.Balance, got.Fees, want.Balance, want.Fees)
	case !maps.Equal(got.Holds, want.Holds) || !slices.Equal(timers, slices.Sorted(maps.Keys(want.Holds))):
		return fmt.Errorf("has the holds %v and the timers %v, want %v", got.Holds, timers, want.Holds)
	}
	return nil
}

func checkTotal(found map[string]wallet) error {
	total := 0
	for _, w := range found {
		total += w.Balance + w.Fees
		for _, cents := range w.Holds {
			total += cents
		}
	}
	if total != wallets*openingCents {
		return fmt.Errorf("the wallets have %d cents, want %d", total, wallets*openingCents)
	}
	return nil
}

// checkOrder checks that a wallet has received the transfers of each other wallet in the order of their sending.
func checkOrder(found map[string]wallet) error {
	type place struct {
		wallet   string
		position int
	}
	places := map[string]place{}
	for key, w := range found {
		for i, line := range w.Log {
			places[line] = place{key, i}
		}
	}
	for key, w := range found {
		latest := map[string]int{}
		for _, line := range w.Log {
			id, received := strings.CutPrefix(line, "received ")
			if !received {
				continue
			}
			sent := places["sent "+id]
			if sent.position < latest[sent.wallet] {
				return fmt.Errorf("wallet %s has received %s after a later transfer of %s", key, id, sent.wallet)
			}
			latest[sent.wallet] = sent.position
		}
	}
	return nil
}

// expectEveryEffect fails a run that was too quiet to prove anything.
func expectEveryEffect(t *testing.T, found map[string]wallet) {
	counts := map[string]int{}
	for _, w := range found {
		for _, line := range w.Log {
			effect, _, _ := strings.Cut(line, " ")
			counts[effect]++
		}
	}
	t.Log("effects:", counts)
	for _, effect := range []string{"confirmed", "refunded", "expired", "released"} {
		if counts[effect] == 0 {
			t.Errorf("nothing was %s", effect)
		}
	}
}
