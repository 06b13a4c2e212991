package client

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// resultNamed returns a result of testdata/fallback.json.
func resultNamed(name string) (*appv1.SendEventsResponse, error) {
	decision := &appv1.Decision{Outcome: name, Stopped: name == "block"}
	switch name {
	case "unavailable":
		return nil, status.Error(codes.Unavailable, "")
	case "invalid":
		return nil, status.Error(codes.InvalidArgument, "")
	case "conflict":
		return nil, status.Error(codes.AlreadyExists, "")
	case "overloaded":
		s, _ := status.New(codes.ResourceExhausted, "").
			WithDetails(&errdetails.ErrorInfo{Reason: "KEY_OVERLOADED", Metadata: map[string]string{"entity": "device"}})
		return nil, s.Err()
	case "degraded":
		decision = &appv1.Decision{Outcome: approve, Unavailable: []string{"card"}}
	}
	return &appv1.SendEventsResponse{Decisions: []*appv1.Decision{decision}}, nil
}

func TestFallback(t *testing.T) {
	var cases map[string][]struct {
		ID           string
		Amount       json.Number
		Keys         map[string]any
		Result, Want string
		WaitHours    int
	}
	data, err := os.ReadFile("testdata/fallback.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &cases); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		for name, steps := range cases {
			f := &Fallback{Allowance: 100, MaxKeys: 3}
			for i, step := range steps {
				time.Sleep(time.Duration(step.WaitHours) * time.Hour)
				res, err := resultNamed(step.Result)
				amount, _ := step.Amount.Float64()
				payment := Payment{ID: step.ID, Amount: int64(amount), Keys: map[string]string{}}
				for entity, key := range step.Keys {
					payment.Keys[entity] = fmt.Sprint(key)
				}
				outcome, err := f.Decide(res, err, payment)
				if err != nil {
					outcome = "error"
				}
				if outcome != step.Want {
					t.Errorf("%s, step %d: got %s, want %s", name, i+1, outcome, step.Want)
				}
			}
		}
	})
}

func TestFallbackSharesOneAllowance(t *testing.T) {
	f := &Fallback{Allowance: 100, Payments: 1000}
	var approved atomic.Int32
	var callers sync.WaitGroup
	for i := range 500 {
		callers.Go(func() {
			res, err := resultNamed("unavailable")
			outcome, _ := f.Decide(res, err, Payment{ID: strconv.Itoa(i), Amount: 1, Keys: map[string]string{"card": "a"}})
			if outcome == approve {
				approved.Add(1)
			}
		})
	}
	callers.Wait()
	if approved.Load() != 100 {
		t.Errorf("%d payments were approved, want 100", approved.Load())
	}
}
