package app_test

import (
	"strings"
	"testing"
)

func TestRetractRoute(t *testing.T) {
	w := serveShop(t)
	const retract = "POST /retract/sale"
	w.expect(awaitedSales, `[{"id":"a","user":"u","cents":9},{"id":"b","user":"u","cents":1}]`, 200,
		`{"accepted":2,"duplicates":0}`)
	w.expect(retract, `{"ids":["a","c","a"]}`, 200,
		`{"retracted":["a"],"alreadyRetracted":[],"unknown":["c"],"incompleteKeys":0}`)
	w.expect(retract, `{"ids":["a"]}`, 200, `{"retracted":[],"alreadyRetracted":["a"],"unknown":[],"incompleteKeys":0}`)
	w.expect(users+"/u?features=biggest", "", 200, `{"features":{"biggest":1},"version":1}`)
	w.expect(awaitedSales, `{"id":"b","user":"v","cents":2}`, 200, `{"accepted":1,"duplicates":0}`)
	w.expect(retract, `{"ids":["b"]}`, 400, "AMBIGUOUS_ID")
	w.expect(retract, `{"ids":["b"],"owner":"user/v"}`, 200,
		`{"retracted":["b"],"alreadyRetracted":[],"unknown":[],"incompleteKeys":0}`)
	w.expect(users+"/u?features=biggest", "", 200, `{"features":{"biggest":1},"version":1}`)
	w.expect(retract, `{"ids":[]}`, 400, "give 1 to 1000")
	w.expect(retract, `{"ids":[""]}`, 400, "ids[0]")
	w.expect(retract, `{"id":"a"}`, 400, "MALFORMED_REQUEST")
	w.expect(retract, `{"ids":["`+strings.Repeat("a", 1<<20)+`"]}`, 400, "REQUEST_TOO_LARGE")
	w.expect("POST /retract/sales", `{"ids":["a"]}`, 404, "UNKNOWN_EVENT")
}
