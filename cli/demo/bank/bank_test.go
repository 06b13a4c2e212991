package bank

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestMoneyMovesOnceForEachID(t *testing.T) {
	var balance int64
	bank := New(func(e Entry) { balance = e.Balance })
	for _, step := range []struct {
		name, path, id, body string
		status               int
		balance              int64
	}{
		{"a charge", "/charges", "a", `{"card": "ada", "cents": 5}`, 200, 5},
		{"its repeat", "/charges", "a", `{"card": "ada", "cents": 5}`, 200, 5},
		{"a refusal", "/charges", "b", `{"card": "empty", "cents": 5}`, 402, 5},
		{"an unclear response", "/charges", "c", `{"card": "unclear", "cents": 7}`, 409, 12},
		{"its void", "/voids", "v", `{"charge": "c"}`, 200, 5},
		{"the void's repeat", "/voids", "v", `{"charge": "c"}`, 200, 5},
		{"a void before its charge", "/voids", "w", `{"charge": "d"}`, 200, 5},
		{"that charge", "/charges", "d", `{"card": "ada", "cents": 5}`, 410, 5},
		{"no id", "/charges", "", `{"card": "ada", "cents": 5}`, 400, 5},
		{"a negative amount", "/charges", "e", `{"card": "ada", "cents": -5}`, 400, 5},
		{"a void of nothing", "/voids", "x", `{}`, 400, 5},
	} {
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, step.path, strings.NewReader(step.body))
		req.Header.Set("Idempotency-Key", step.id)
		res := httptest.NewRecorder()
		bank.ServeHTTP(res, req)
		if res.Code != step.status || balance != step.balance {
			t.Errorf("%s: got HTTP %d and a balance of %d, want %d and %d", step.name, res.Code, balance, step.status,
				step.balance)
		}
	}
}
