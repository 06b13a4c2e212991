package sql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/history/scan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// It is not parallel, because the counter is that of the process.
func TestLookupReadsOnlyMatchingPartsOfTheLog(t *testing.T) {
	f := startGroupedAlone(t)
	send := func(from, to int) {
		for batch := from; batch < to; batch++ {
			var events []string
			for id := 100 * batch; id < 100*(batch+1); id++ {
				events = append(events, fmt.Sprintf(`{"id":%d,"card":"c%d","shop":"s%d"}`, id, id%50, batch))
			}
			f.Send("payment", events...)
		}
	}
	check := func(where, want string, limit uint64) {
		t.Helper()
		before := scan.RecordsRead()
		f.expect("SELECT count(*) FROM pay_payment WHERE "+where, want)
		if read := scan.RecordsRead() - before; read > limit {
			t.Errorf("%s: read %d records, want at most %d", where, read, limit)
		}
	}
	const all, batch = 10_000, 400
	send(0, 12)
	check("shop = 's1' AND event_time < '2001-01-01'", "0", all) // the index must not depend on this range
	check("shop = 's1'", "100", batch)
	check("shop = 's12'", "0", 0)
	send(12, 13)
	check("shop = 's12'", "100", batch)

	testapp.Compact(t, f.server.Conn)
	send(13, 16)
	check("shop = 's12'", "100", all)
	check("shop = 's15'", "100", batch)
	check("shop = 's1'", "100", 0)
}

func TestLookupInTheLogFindsEverySpelling(t *testing.T) {
	f := startGrouped(t)
	members := []string{`"code":7`, `"code":"7"`, `"code":7.0`, `"code":"\u0037"`, `"c\u006fde":"7"`, `"code":"07"`,
		`"code":" 7"`, `"code":""`, `"cents":"7"`, `"cents":7e0`, `"cents":"+7"`, `"cents":"07"`, `"zip":"7"`,
		`"to":{"zip":7}`, `"zip":null,"to":{"zip":"7"}`, `"items":[7]`, `"code":"8","code":"7"`, `"code":"7","code":"8"`,
		`"code":"7","cents":7`}
	accepted := 0
	for id, m := range members { // the large member keeps each event in a block of its own
		event := fmt.Sprintf(`{"id":%d,"card":"c","shop":%q,%s}`, id, strings.Repeat("x", 17<<10), m)
		_, err := f.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "pay", Event: "payment", Events: []string{event}})
		if err == nil {
			accepted++
		}
	}
	if accepted < len(members)*2/3 {
		t.Fatalf("only %d events were accepted", accepted)
	}
	for _, where := range []string{"?code = '7'", "?code = '07'", "?code = ''", "?code = '8'", "?cents = 7", "?zip = '7'",
		"?item = 7", "?code = '7' AND ?cents = 7"} {
		text := "SELECT group_concat(id, ' ' ORDER BY id) FROM pay_payment WHERE " + where
		want := f.query(strings.ReplaceAll(text, "?", "+")) // SQLite passes no such condition to the scan
		for range 2 {
			f.expect(strings.ReplaceAll(text, "?", ""), want[0])
		}
	}
}
