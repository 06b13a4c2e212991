// Package bank is a mock of the bank that the template checkout calls.
package bank

import (
	"encoding/json"
	"net/http"
	"sync"
)

const maxBodyBytes = 1 << 20

// Entry describes a request that the bank has answered.
type Entry struct {
	// Action is "charge" or "void".
	Action string `json:"action"`
	// Charge is the id of the charge.
	Charge string `json:"charge"`
	Status int    `json:"status"`
	// Balance is the sum of the charges that stand afterwards, in cents.
	Balance int64 `json:"balance"`
}

type charge struct {
	status int
	cents  int64
}

type bank struct {
	log func(Entry)

	mu      sync.Mutex
	charges map[string]charge
	balance int64
}

// New returns a bank that serves POST /charges and POST /voids. It calls log for one request at a time.
func New(log func(Entry)) http.Handler {
	b := &bank{log: log, charges: map[string]charge{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /charges", b.charge)
	mux.HandleFunc("POST /voids", b.void)
	return http.MaxBytesHandler(mux, maxBodyBytes)
}

// charge gives a repeated id its first response.
func (b *bank) charge(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Card  string
		Cents int32
	}
	id := r.Header.Get("Idempotency-Key")
	err := json.NewDecoder(r.Body).Decode(&body)
	if err != nil || id == "" || body.Cents < 1 {
		http.Error(w, `want an Idempotency-Key and a body such as {"card": "ada", "cents": 500}`, http.StatusBadRequest)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c, known := b.charges[id]
	if !known {
		c = chargeOf(body.Card, int64(body.Cents))
		b.charges[id] = c
		b.balance += c.cents
	}
	b.respond(w, "charge", id, c.status)
}

func chargeOf(card string, cents int64) charge {
	switch card {
	case "empty":
		return charge{status: http.StatusPaymentRequired}
	case "unclear": // takes the money, but does not say so
		return charge{http.StatusConflict, cents}
	}
	return charge{http.StatusOK, cents}
}

// void also remembers an unknown id, because its charge may still be on the way.
func (b *bank) void(w http.ResponseWriter, r *http.Request) {
	var body struct{ Charge string }
	err := json.NewDecoder(r.Body).Decode(&body)
	if err != nil || body.Charge == "" {
		http.Error(w, `want a body such as {"charge": "ID"}`, http.StatusBadRequest)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.balance -= b.charges[body.Charge].cents
	b.charges[body.Charge] = charge{status: http.StatusGone}
	b.respond(w, "void", body.Charge, http.StatusOK)
}

func (b *bank) respond(w http.ResponseWriter, action, id string, status int) {
	b.log(Entry{action, id, status, b.balance})
	w.WriteHeader(status)
}
