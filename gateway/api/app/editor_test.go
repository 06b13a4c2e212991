package app_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestOneOfConcurrentEditsIsApplied(t *testing.T) {
	t.Parallel()
	_, c := testapp.Serve(t)
	apply := func(editor int, expected uint32) string {
		req := &appv1.ApplyAppRequest{Source: fmt.Sprint(payments, "# ", editor), ExpectedVersion: &expected}
		res, err := c.ApplyApp(t.Context(), req)
		if err != nil {
			return answer.FromStatus(err).Reason
		}
		return fmt.Sprint("version ", res.Version)
	}
	equal(t, apply(0, 1), registry.VersionConflict)

	var editors sync.WaitGroup
	results, winners := make([]string, 8), 0
	for i := range results {
		editors.Go(func() { results[i] = apply(i, 0) })
	}
	editors.Wait()
	for i, result := range results {
		if result != registry.VersionConflict {
			winners++
			equal(t, []string{result, apply(i, 0)}, []string{"version 1", "version 1"}) // a retry succeeds
		}
	}
	equal(t, winners, 1)
	equal(t, []string{apply(8, 0), apply(8, 1)}, []string{registry.VersionConflict, "version 2"})
}

func TestBacktestAsServerSentEvents(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply(deciding)
	c.Send("payment", paymentAt(1, 1, 1, 100))
	post := func(request map[string]string, status int, want ...string) {
		t.Helper()
		body, _ := json.Marshal(request)
		res, err := http.Post("http://"+server.Addr()+appv1.BacktestService_BacktestApp_FullMethodName,
			"application/json", strings.NewReader(string(body)))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		for _, part := range want {
			if err != nil || res.StatusCode != status || !strings.Contains(strings.ReplaceAll(string(text), " ", ""), part) {
				t.Errorf("got %d %s (%v), want %d with %q", res.StatusCode, text, err, status, part)
			}
		}
	}
	post(map[string]string{"source": deciding}, http.StatusOK, `"tested":"1","report":{`, "\n\nevent:end\n")
	post(map[string]string{"source": "app: ["}, http.StatusBadRequest, registry.InvalidApp)
	post(map[string]string{"file": deciding}, http.StatusBadRequest, answer.MalformedRequest)
}
