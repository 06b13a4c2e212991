package client

import (
	"cmp"
	"container/list"
	"crypto/sha256"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	approve = "approve"
	review  = "review"
	decline = "decline"
)

// Fallback limits what each key, such as a card, can spend while Granary cannot decide. A key that Granary has
// declined gets nothing. Share one within a process; it is safe for concurrent use.
//
// The Python and TypeScript clients have the same logic, and testdata/fallback.json specifies it.
type Fallback struct {
	// Allowance is the sum that a key gets approved. Payments beyond it are reviewed.
	Allowance int64
	// Payments is the number of payments after which a key is declined. 0 means 3.
	Payments int
	// Period is how long a key is remembered after its last payment or decline. 0 means a day.
	Period time.Duration
	// MaxKeys is the number of keys beyond which the oldest is forgotten. 0 means 100,000.
	MaxKeys int

	mu    sync.Mutex
	byKey map[digest]*list.Element
	byAge list.List // of *usage, oldest first
}

// Payment is what a [Fallback] needs to know of an event.
type Payment struct {
	ID string
	// Amount is in the unit of the allowance.
	Amount int64
	// Keys has the keys by entity. Leave out those that many customers share, such as a shop.
	Keys map[string]string
}

// digest bounds the memory of a long key.
type digest [sha256.Size]byte

func digestOf(first, second string) digest { return sha256.Sum256([]byte(first + "\x00" + second)) }

// usage is what is remembered of one key.
type usage struct {
	key      digest
	expires  time.Time
	declined bool
	spent    int64
	outcomes map[digest]string
}

// Decide returns the outcome to act on. Pass every response and error of SendEvents for one payment, so that declines
// are remembered. It returns err if that says the payment is wrong.
func (f *Fallback) Decide(res *appv1.SendEventsResponse, err error, p Payment) (string, error) {
	if code := status.Code(err); code == codes.InvalidArgument || code == codes.AlreadyExists {
		return "", err
	}
	decision := &appv1.Decision{}
	if len(res.GetDecisions()) > 0 {
		decision = res.Decisions[0]
	}
	declined := decision.Stopped || decision.Outcome == decline
	doubtful := decision.Outcome == "" || decision.Outcome == approve && len(decision.Unavailable) > 0
	if !declined && !doubtful {
		return decision.Outcome, nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	var keys []digest
	for entity, key := range p.Keys {
		key = strings.TrimSpace(key)
		if key == "" {
			continue
		}
		keys = append(keys, digestOf(entity, key))
		if declined || entity == Overloaded(err) {
			f.renew(keys[len(keys)-1]).declined = true
		}
	}
	p.ID = strings.TrimSpace(p.ID)
	switch {
	case declined:
		return decision.Outcome, nil
	case len(keys) == 0 || p.ID == "" || p.Amount < 0:
		return decline, nil
	}
	return f.spend(keys, digestOf(p.ID, strconv.FormatInt(p.Amount, 10)), p.Amount), nil
}

func (f *Fallback) spend(keys []digest, payment digest, amount int64) string {
	outcome := approve
	for _, key := range keys {
		switch f.judge(f.find(key), payment, amount) {
		case decline:
			return decline
		case review:
			outcome = review
		}
	}
	for _, key := range keys {
		u := f.renew(key)
		if u.outcomes[payment] != "" {
			continue
		}
		u.outcomes[payment] = outcome
		if outcome == approve {
			u.spent += amount
		}
	}
	return outcome
}

func (f *Fallback) judge(u *usage, payment digest, amount int64) string {
	switch {
	case u.declined:
		return decline
	case u.outcomes[payment] != "":
		return u.outcomes[payment]
	case len(u.outcomes) >= cmp.Or(f.Payments, 3):
		return decline
	case amount > f.Allowance-u.spent:
		return review
	}
	return approve
}

func (f *Fallback) find(key digest) *usage {
	if e := f.byKey[key]; e != nil && e.Value.(*usage).expires.After(time.Now()) {
		return e.Value.(*usage)
	}
	return &usage{key: key, outcomes: map[digest]string{}}
}

func (f *Fallback) renew(key digest) *usage {
	u := f.find(key)
	u.expires = time.Now().Add(cmp.Or(f.Period, 24*time.Hour))
	if f.byKey == nil {
		f.byKey = map[digest]*list.Element{}
	}
	if e := f.byKey[key]; e != nil {
		f.byAge.Remove(e)
	}
	f.byKey[key] = f.byAge.PushBack(u)
	if len(f.byKey) > cmp.Or(f.MaxKeys, 100_000) {
		delete(f.byKey, f.byAge.Remove(f.byAge.Front()).(*usage).key)
	}
	return u
}
