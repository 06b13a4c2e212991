//go:build unix

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestImportedHistoryTrainsWithoutAlerts(t *testing.T) {
	t.Parallel()
	const rows, frauds = 1500, 150
	file := []byte("id,time,account,merchant,amount,fraud\n")
	for i := range rows {
		merchant, amount, fraud := fmt.Sprint("shop-", i%7), 20+i%13, 0
		if i%(rows/frauds) == 0 {
			merchant, amount, fraud = "blocked", 900, 1
		}
		at := time.Date(2024, 3, 1, 0, 30*i, 0, 0, time.UTC).Format(time.RFC3339)
		file = fmt.Appendf(file, "t%d,%s,%d,%s,%d,%d\n", i, at, i%53, merchant, amount, fraud)
	}
	for name, flag := range map[string]string{"history": "--history", "live": "--live"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShell(t)
			must(t, os.WriteFile(filepath.Join(s.dir, "tx.csv"), file, 0o600))
			startMessaging(s, "--shards", "2")
			blockMerchant(s, "blocked")
			minAlerts := 1
			if name == "live" {
				minAlerts += frauds
			}
			out := s.run(`granary import transactions tx.csv ` + flag + ` 2>&1
until granary fraud model | grep -E 'version +[1-9]'; do sleep 0.1; done
granary ask account/now Charged '{"transactionId":"now","merchant":"blocked","amountCents":1}'
# A charge is scored after its acknowledgement.
until granary tail fraud.alerts --from beginning --until-live -o json >alerts &&
  grep -q '"now"' alerts && (($(grep -c v1.Alert alerts) >= ` + fmt.Sprint(minAlerts) + `)); do sleep 0.1; done
cat alerts`)
			const drift = `granary grain query granary.monitor/fraud Status -o json`
			alerts := strings.Count(out, "granary.account.v1.Alert")
			if name == "live" {
				s.run(`until ` + drift + ` | grep '"count"'; do sleep 0.1; done`)
				if alerts <= frauds {
					t.Errorf("%d alerts; want more than %d", alerts, frauds)
				}
			} else if status := s.run(drift); alerts != 1 || strings.Contains(status, `"count"`) {
				t.Errorf("%d alerts, monitor: %s; want only the live charge's alert", alerts, status)
			}
		})
	}
}
