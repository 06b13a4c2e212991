package app_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
)

func TestStatsRoute(t *testing.T) {
	w := serveShop(t)
	const want = `{"version":1,"decisions":[],"models":[],"unmatchedLabels":[],"repeatedIds":[],"unavailable":[],` +
		`"faults":[],"experiments":[],"days":[],"sources":[],"feeds":[],"timers":null,"subscriptions":[],"dropped":[]}`
	testkit.SucceedsSoon(t, func() error { // a slow shard is reported as unavailable
		res, err := http.Get("http://" + w.addr + "/apps/shop/stats?by=week&days=7")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if got, _ := io.ReadAll(res.Body); string(got) != want+"\n" {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
	w.expect("GET /stats?by=weak", "", http.StatusBadRequest, "did you mean")
	w.expect("GET /stats?days=-1", "", http.StatusBadRequest, "must be a number of days")
	w.expect("GET /stats?since=1", "", http.StatusBadRequest, "unknown parameter")
}
