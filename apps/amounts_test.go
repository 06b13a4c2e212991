package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	grossRefunds = "gross: {sum: refund.amount}"
	netRefunds   = grossRefunds + ", net: {sum: refund.amount, outcome: approve, unless: failed}"
)

func refunding(features string) string {
	const back = "  back: {fields: {id: string, when: time, sale: string, cents: int}, id: id, time: when}\n"
	return corrected(features, "labels: {", back+"labels: {refund: {of: sale, by: back.sale, amount: back.cents}, ")
}

func (r *rig) refund(minute, sale, cents int) {
	r.t.Helper()
	r.sendAs("back", true,
		fmt.Sprintf(`{"id":"%d","when":%d,"sale":"%d","cents":%d}`, minute, salesStart+60*minute, sale, cents))
}

func TestAmountsOfDeclinedAndFailedSalesAreLeftOut(t *testing.T) {
	for name, first := range map[string]string{"live": netRefunds, "backfilled": grossRefunds} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r := newLabelRig(t, 2, refunding(first))
				r.refund(9, 4, 8000) // before its sale
				r.sendApart("sale", saleOf(1, "ada", "x", 10), saleOf(2, "ada", "x", 2000), saleOf(3, "ada", "x", 10),
					saleOf(4, "ada", "x", 10))
				r.refund(5, 1, 1)
				r.refund(6, 2, 20) // of the declined sale
				r.refund(7, 3, 300)
				r.tell(10, 3, true) // after its refund
				r.tell(8, 4, true)  // dated before its refund
				if first != netRefunds {
					r.change(refunding(netRefunds))
				}
				r.wantExact(nil, "gross net", "8321 1")
				r.wantExact(atMinute(9), "gross net", "8321 301")

				r.tell(11, 3, false)
				r.wantExact(nil, "gross net", "8321 301")
				r.takeBack("news", "8")
				r.wantExact(nil, "gross net", "8321 8301")
				r.takeBack("sale", "4")
				r.takeBack("back", "5")
				r.wantExact(nil, "gross net", "320 300")
			})
		})
	}
}

func TestFailureOfAnErasedSaleTakesOutItsRefunds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, refunding(netSum+", "+netRefunds))
		r.sendApart("sale", saleOf(1, "ada", "x", 100), saleOf(2, "ada", "x", 200), saleOf(3, "ada", "x", 400))
		r.refund(4, 1, 1)
		r.refund(5, 1, 2)
		r.refund(6, 2, 10)
		r.tell(7, 2, true)
		time.Sleep(app.Fence)
		r.erase("card", "ada")
		r.wantExact(nil, "spent net", "500 3")
		r.tell(8, 1, true)
		r.tell(9, 3, true)
		r.wantExact(nil, "spent net", "0 0")
		r.tell(10, 2, false)
		r.wantExact(nil, "spent net gross", "200 10 13")
	})
}

func TestLabelTakesItsTimeFromTheMemberTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, corrected(failures))
		r.sendApart("sale", saleOf(1, "ada", "x", 10))
		send := func(members string) (*appv1.SendEventsResponse, error) {
			return r.Ingest.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "failed_label", WaitAll: true,
				Events: []string{`{"id":"1",` + members + "}"}})
		}
		newer := fmt.Sprintf(`"time":%d`, salesStart+60*20)
		older := fmt.Sprintf(`"value":false,"time":%d`, salesStart+60*5)
		for _, members := range []string{newer, older} {
			res, err := send(members)
			if err != nil || res.Warnings != nil {
				t.Fatal(res, err)
			}
		}
		r.wantExact(nil, "failures", "1")
		r.wantExact(atMinute(10), "failures", "0")

		_, err := send(`"time":"soon"`)
		if !strings.Contains(fmt.Sprint(err), "events[0].time") {
			t.Errorf("an invalid time gave %v", err)
		}
		_, err = send(`"value":true,"timestamp":5`)
		if !strings.Contains(fmt.Sprint(err), `"timestamp" is not read`) {
			t.Errorf("an unread time gave %v", err)
		}
	})
}
