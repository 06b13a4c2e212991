//go:build linux || darwin

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/test/testkit"
)

const bankSecret = "whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"

// bankFault is how the bank treats one attempt. To book is to charge or to void.
type bankFault string

const (
	noFault          bankFault = "responds"
	failsBefore      bankFault = "fails before booking"
	failsAfter       bankFault = "fails after booking"
	dropsBefore      bankFault = "disconnects before booking"
	dropsAfter       bankFault = "disconnects after booking"
	truncates        bankFault = "truncates its response"
	respondsTwice    bankFault = "responds twice"
	respondsSlowly   bankFault = "responds slowly"
	hangsAfter       bankFault = "hangs after booking"
	booksLate        bankFault = "books after the attempt's timeout"
	chargesAfterVoid bankFault = "hangs until the void, then tries to charge"
)

var bankFaults = []bankFault{failsBefore, failsAfter, dropsBefore, dropsAfter, truncates, respondsTwice, respondsSlowly,
	hangsAfter, booksLate, chargesAfterVoid}

// bankRequest is a charge, or the void of one.
type bankRequest struct {
	ID, Card string
	Cents    int
	// Charge is the id to void.
	Charge string
}

// ledgerEntry is what the bank knows of the id of a charge.
type ledgerEntry struct {
	bankRequest
	charged, refused, voided bool
	// void is closed once voided is set.
	void chan struct{}
}

// mockBank is an unreliable payment service. It knows a repeat only by its Idempotency-Key.
type mockBank struct {
	t      *testing.T
	server *httptest.Server
	// release ends the hanging attempts.
	release context.CancelFunc
	open    context.Context

	mu     sync.Mutex
	ledger map[string]*ledgerEntry
	// paid has the cents that each card has paid, less the refunds.
	paid map[string]int
	// ids has the id with which each body first came, and attempts how often it came.
	ids      map[string]string
	attempts map[string]int
	// seen counts the faults and the corner cases of the ledger.
	seen map[string]int
}

func newMockBank(t *testing.T) *mockBank {
	b := &mockBank{t: t, ledger: map[string]*ledgerEntry{}, paid: map[string]int{}, ids: map[string]string{},
		attempts: map[string]int{}, seen: map[string]int{}}
	b.open, b.release = context.WithCancel(t.Context())
	b.server = httptest.NewServer(b)
	t.Cleanup(b.close)
	return b
}

// close returns once the last attempt has been booked.
func (b *mockBank) close() {
	b.release()
	b.server.Close()
}

func (b *mockBank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil { // the node was killed
		return
	}
	var req bankRequest
	id := r.Header.Get("Idempotency-Key")
	verifier, err := standard.NewWebhook(bankSecret)
	if err != nil || verifier.Verify(body, r.Header) != nil || json.Unmarshal(body, &req) != nil ||
		id != r.Header.Get("webhook-id") {
		b.t.Errorf("invalid request: %v %s", r.Header, body)
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	book := func() int { return b.charge(id, req) }
	isVoid := r.URL.Path == "/voids"
	if isVoid {
		book = func() int { return b.void(req.Charge) }
	}
	switch b.admit(id, string(body), isVoid) {
	case noFault:
		w.WriteHeader(book())
	case failsBefore:
		w.WriteHeader(http.StatusServiceUnavailable)
	case failsAfter:
		book()
		w.WriteHeader(http.StatusInternalServerError)
	case dropsBefore:
		writeAndClose(w, "")
	case dropsAfter:
		book()
		writeAndClose(w, "")
	case truncates:
		writeAndClose(w, rawResponse(book(), 100))
	case respondsTwice:
		writeAndClose(w, rawResponse(book(), 0)+rawResponse(http.StatusPaymentRequired, 0))
	case respondsSlowly: // a new leader has time to repeat the request
		retry.Sleep(b.open, attemptTimeout-500*time.Millisecond)
		w.WriteHeader(book())
	case hangsAfter:
		book()
		b.hang(r.Context().Done())
		writeAndClose(w, "")
	case booksLate:
		b.hang(r.Context().Done())
		w.WriteHeader(book())
	case chargesAfterVoid:
		b.hang(b.voidOf(id))
		w.WriteHeader(book())
	}
}

// admit draws the fault of an attempt. A quarter of the requests have one, and some charges on every attempt.
func (b *mockBank) admit(id, body string, isVoid bool) bankFault {
	b.mu.Lock()
	defer b.mu.Unlock()
	if first, repeat := b.ids[body]; repeat && first != id {
		b.t.Errorf("%s came with the ids %q and %q", body, first, id)
	}
	b.ids[body] = id
	b.attempts[body]++

	hash := fnv.New64a()
	_, _ = io.WriteString(hash, body) // cannot fail
	random := rand.New(rand.NewPCG(testkit.Seed(), hash.Sum64()))
	fault := bankFaults[random.IntN(len(bankFaults))]
	affected, lasting := random.IntN(4) == 0, !isVoid && random.IntN(3) == 0
	if !affected || !lasting && b.attempts[body] > 1 || isVoid && fault == chargesAfterVoid {
		return noFault
	}
	b.seen[string(fault)]++
	return fault
}

func (b *mockBank) hang(until <-chan struct{}) {
	select {
	case <-until:
	case <-b.open.Done():
	}
}

func (b *mockBank) entry(id string) *ledgerEntry {
	if b.ledger[id] == nil {
		b.ledger[id] = &ledgerEntry{void: make(chan struct{})}
	}
	return b.ledger[id]
}

func (b *mockBank) voidOf(id string) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.entry(id).void
}

// The corner cases of the ledger.
const (
	repeatedCharge = "answers a repeat"
	lateCharge     = "refuses a voided id"
	refund         = "refunds"
)

func (b *mockBank) charge(id string, req bankRequest) (status int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.entry(id)
	e.bankRequest = req
	switch {
	case e.voided:
		b.seen[lateCharge]++
		return http.StatusPaymentRequired
	case e.charged:
		b.seen[repeatedCharge]++
	case req.Cents%13 == 0:
		e.refused = true
		return http.StatusPaymentRequired
	default:
		e.charged = true
		b.paid[req.Card] += req.Cents
	}
	return http.StatusOK
}

func (b *mockBank) void(id string) (status int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.entry(id)
	if e.voided {
		return http.StatusOK
	}
	e.voided = true
	close(e.void)
	if e.charged {
		b.seen[refund]++
		b.paid[e.Card] -= e.Cents
	}
	return http.StatusOK
}

// rawResponse has no body.
func rawResponse(status, length int) string {
	return fmt.Sprintf("HTTP/1.1 %d %s\r\nContent-Length: %d\r\n\r\n", status, http.StatusText(status), length)
}

func writeAndClose(w http.ResponseWriter, text string) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err == nil { // otherwise the node has gone
		_, _ = io.WriteString(conn, text)
		_ = conn.Close()
	}
}
