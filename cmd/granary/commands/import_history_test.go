package commands

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/merchant"
	"github.com/granary-dev/granary/internal/kinds/importlog"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

func TestHistoryIsSuggestedAndNeedsVersionFour(t *testing.T) {
	old := account.Kind
	isThird := func(l grains.Logic[*accountv1.Account]) bool { return l.Version == 3 }
	old.Version, old.Handlers, old.Earlier = 3, old.Earlier[slices.IndexFunc(old.Earlier, isThird)].Handlers, nil
	kinds, err := grains.NewCatalog(old.MustDefine(), merchant.Kind.MustDefine(), importlog.Kind.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	server := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: kinds}})
	const warning, refusal = "alerts will reach live subscriptions and webhooks; pass --history", "needs version 4"
	check := func(flags string, hoursOld []int, exit int, wantOut, wantErr string) {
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
		if code != exit || !strings.Contains(out.String(), wantOut) || strings.Contains(out.String(), "warning") ||
			!strings.Contains(stderr.String(), wantErr) || strings.Contains(stderr.String(), warning) != (wantErr == warning) {
			t.Errorf("%s %v: exit %d\n%s\n%s", flags, hoursOld, code, &out, &stderr)
		}
	}
	check("--history", []int{30, 40}, ExitFailed, "", refusal)
	check("--history --dry-run", []int{30, 40}, ExitFailed, "", refusal)
	check("--dry-run", []int{1, 2}, ExitDone, "2 events", "")
	check("--dry-run", []int{1, 30}, ExitDone, "2 events", "")
	check("--dry-run", []int{30, 1, 40}, ExitDone, "3 events", warning)
	check("-o json", []int{30, 40}, ExitDone, `"published": 2`, warning)
	server.Stop()
	check("--dry-run", []int{30}, ExitDone, "no node answered", warning)
	check("--dry-run --history", []int{30}, ExitDone, "no node answered", "")
}
