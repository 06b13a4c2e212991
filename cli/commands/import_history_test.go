package commands

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func TestHistoryIsSuggested(t *testing.T) {
	kinds, err := grains.NewCatalog(account.Kind.MustDefine(), merchant.Kind.MustDefine(), importlog.Kind.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	server := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: kinds}})
	const warning = "alerts will reach live subscriptions and webhooks; pass --history"
	check := func(flags string, hoursOld []int, wantOut, wantErr string) {
		t.Helper()
		file := "id,time,account,merchant,amount\n"
		for i, hours := range hoursOld {
			file += fmt.Sprintf("t%d,%s,a,m,1\n", i, time.Now().Add(-time.Duration(hours)*time.Hour).Format(time.RFC3339))
		}
		var out, stderr strings.Builder
		code := Run(t.Context(), Environment{
			Args: strings.Fields("import transactions - --target " + server.Addr() + " " + flags),
			In:   strings.NewReader(file), Out: &out, Err: &stderr, Getenv: func(string) string { return "" },
		})
		if code != ExitDone || !strings.Contains(out.String(), wantOut) || strings.Contains(out.String(), "warning") ||
			!strings.Contains(stderr.String(), wantErr) || strings.Contains(stderr.String(), warning) != (wantErr == warning) {
			t.Errorf("%s %v: exit %d\n%s\n%s", flags, hoursOld, code, &out, &stderr)
		}
	}
	check("--history --dry-run", []int{30, 40}, "2 events", "")
	check("--dry-run", []int{1, 2}, "2 events", "")
	check("--dry-run", []int{1, 30}, "2 events", "")
	check("--dry-run", []int{30, 1, 40}, "3 events", warning)
	check("-o json", []int{30, 40}, `"published": 2`, warning)
	server.Stop()
	check("--dry-run", []int{30}, "no node answered", warning)
	check("--dry-run --history", []int{30}, "no node answered", "")
}
