package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestDateAsANumberIsRefusedUnlessStored(t *testing.T) {
	e := compileText(t, `
app: a
edition: 2
events: {e: {fields: {at: time, born: time, days: [time], items: [{at: time}], k: string}, time: at}}
entities: {k: {key: k, features: {n: {count: e}}}}
`).Event("e")
	for member, refused := range map[string]bool{
		`"at":20516`: true, `"at":46085.5`: true, `"at":20260304`: true, `"born":19851231.0`: true, `"born":5843`: true,
		`"born":-3000`: true, `"born":99991231`: true, `"days":[60]`: true, `"items":[{"at":60}]`: true,
		`"at":60`: false, `"at":1700000000`: false, `"born":0`: false, `"born":86400`: false, `"born":20217600`: false,
		`"born":-31536000`: false, `"born":-1`: false, `"born":"1970-01-01T05:41:56Z"`: false,
	} {
		_, fault := e.Check("{"+member+"}", time.Now())
		if (fault != nil) != refused || refused && !strings.Contains(fault.Reason, "looks like a date") {
			t.Errorf("%s: got %v", member, fault)
		}
	}
	stored := fmt.Sprint(e.Read(`{"at":20516,"born":20260304}`)[:2])
	if want := "[1970-01-01 05:41:56 +0000 UTC 1970-08-23 11:51:44 +0000 UTC]"; stored != want {
		t.Errorf("a stored event has %s, want %s", stored, want)
	}
}
