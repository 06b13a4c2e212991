package commands

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
)

func TestImportAndLoadFiles(t *testing.T) {
	kinds, _ := grains.NewCatalog(append(catalog.Definitions(), importlog.Kind.MustDefine())...)
	p, err := node.Serve(t.Context(), node.ProcessOptions{
		Options: node.Options{DataDir: t.TempDir(), Catalog: kinds, Shards: 2}, Listen: "127.0.0.1:0",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Shutdown(context.WithoutCancel(t.Context())) }()
	run := func(command, input string, exit int, wants ...string) {
		t.Helper()
		var out strings.Builder
		code := Run(t.Context(), Environment{
			Args: append(strings.Fields(command), "--target", p.Addr()), In: strings.NewReader(input),
			Out: &out, Err: &out, Getenv: func(string) string { return "" },
		})
		for _, want := range wants {
			if code != exit || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
				t.Errorf("%s: exit %d, want %d and %q in:\n%.2000s", command, code, exit, want, &out)
			}
		}
	}
	const (
		file = "id,time,card,merchant,amount,currency,fraud\nr,2023-05-19,007,m,-2,EUR,\n" +
			"b,2023-05-18,007,m,500,JPY,\na,2023-05-17,007,m,8.40,EUR,"
		bad      = "0\nc,2023-05-17,007,m,=1+1,EUR,"
		transfer = "import transactions - --live --map account=card"
		account  = "grain get account/007 -o json"
	)
	rejects := filepath.Join(t.TempDir(), "rejects.csv")
	run(transfer, file+bad, ExitFailed, "line 5, column amount")
	run(transfer+" --dry-run", file+"0", ExitDone, "would publish 4 events")
	run(transfer+" --rejects "+rejects, file+bad, ExitDone, "published 4 events", "invalid 1 row")
	run("import transactions "+rejects+" --rejects "+rejects, "", ExitFailed, "overwrite")
	if got, _ := os.ReadFile(rejects); !strings.HasSuffix(string(got), ",c,2023-05-17,007,m,'=1+1,EUR,\n") {
		t.Errorf("rejects: %s", got)
	}
	for _, label := range []string{"1", "0", "1"} {
		run(transfer, file+label, ExitDone, "published 1 event already imported 3")
	}
	run(transfer, strings.Replace(file, "8.40", "9", 1), ExitFailed, "line 4: was imported before")
	run(account, "", ExitDone, `"count": "2"`, `"cents": "840"`, `"fraudCount": "1"`, `"200"`)

	// The ledger has to allow for these repeats, which the account ignores.
	run(transfer+" --source other", file, ExitDone, "published 3")
	for _, forwarded := range []string{"forwarded 4,", "forwarded 6,"} {
		run("load run transactions --labels --from - --map account=card", file+"1", ExitDone, "refused 0", forwarded)
	}

	// A refunded charge is two events on one line, and a later refund leaves its charge alone.
	const (
		export = "id,time,account,merchant,amount,currency,status,amount refunded\n" +
			"a,2023-05-17,sam,m,99.00,usd,Failed,0\nb,2023-05-18,\x1b,m,1.00,usd,Paid,0\n" +
			"c,2023-05-18,sam,m,10.00,usd,Paid,0\nd,2023-05-19,sam,m,40.00,usd,Paid,"
		filtered = "import transactions - --live --where account=sam"
	)
	run(filtered, export+"0", ExitDone, "rows 4,", "filtered 1 row unpaid, left out 1 row with status=failed",
		"USD charges 2, total 50.00, median 25.00 published 2 events", "4 2023-05-18T00:00:00Z charge c sam m 10.00 USD 1000")
	run(filtered+" --dry-run -o json", export+"15", ExitDone, `"filtered": 1, "unpaid": 1`, `"published": 1`,
		`"type": "refund", "count": 1, "total": "15.00", "median": "15.00", "totalCents": 1500`, `"cents": 4000`)
	run(filtered, export+"15", ExitDone, "published 1 event already imported 2")
	run(filtered, export+"15", ExitDone, "published 0 events already imported 3")
	run(filtered, export+"20", ExitFailed, "line 5: was imported before")
	run("load run transactions --from - --where account=sam", export+"15", ExitDone, "left out 1 row", "verified")

	const ratings = "user,product,time,rating\nann,tea,2023-05-17,"
	run("import ratings -", ratings+"2", ExitDone, "published 1")
	run("import ratings - -o json", ratings+"4.5", ExitDone, `"published": 1`)
	run("grain get user/ann -o json", "", ExitDone, `"count": "1"`, `"halfStars": "9"`)
	run("load run ratings --from -", ratings+"3", ExitDone, "verified")
	run("import events - --kind user --type Viewed --key user", ratings, ExitDone, "published 1",
		`2 2023-05-17T00:00:00Z ann {"product":"tea"}`)
	run("import events - --kind user --type Seen --key-value ann", ratings, ExitFailed, "Viewed")

	const clicks = "user,product,time,event\nbob,tea,2023-05-17,view\nbob,tea,2023-05-17,buy\n"
	run("import ratings -", clicks, ExitDone, "published 2")
	run("import ratings -", clicks+"bob,tea,2023-05-17,click\nbob,tea,2023-05-18,order", ExitDone,
		"published 1 event already imported 2")
	run("grain get user/bob -o json", "", ExitDone, `"viewCount": "1"`, `"purchaseCount": "2"`)
	run("load run ratings --from -", clicks, ExitFailed, "line 2 is a view")
}

func TestZoneColumnIsNotListedAsDropped(t *testing.T) {
	run := startLimitApp(t)
	const file = "id,at,TimeZone,note,card,cents\n1,2024-07-01 12:00:00,PDT,x,c,500\n"
	run("import app shop pay - --dry-run", file,
		"not stored note (undeclared; to store them, declare them or set store: all) rows 1, from 2024-07-01T19:00:00Z")
}
