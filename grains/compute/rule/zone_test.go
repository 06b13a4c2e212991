package rule

import (
	"strings"
	"testing"
	"time"
)

func TestZoneFromAField(t *testing.T) {
	at := time.Date(2024, time.July, 1, 1, 0, 0, 0, time.UTC)
	for zone, want := range map[string]any{
		"Europe/Paris": int64(300), "Asia/Kolkata": int64(630), "US/Pacific": int64(1800), "UTC": int64(100),
		"": int64(100), "+05:30": int64(630), "2:00": int64(300), "-00:30": int64(30), "-01:30": int64(2330),
		"Local": nil, "localtime": nil, "posix/Europe/Paris": nil, "right/UTC": nil, "posixrules": nil, "Europe": nil,
		"europe/paris": nil, "Europe//Paris": nil, "./UTC": nil, "+24:00": nil, "+02:60": nil, "+02": nil, ":": nil,
	} {
		got, _ := evaluate(t, `at.getHours(zone) * 100 + at.getMinutes(zone)`, map[string]any{"at": at, "zone": zone})
		if got != want {
			t.Errorf("%q: got %v, want %v", zone, got, want)
		}
	}
}

func TestAccessorsAgreeWithCEL(t *testing.T) {
	const at = `timestamp('2023-12-31T23:59:58.123Z').`
	for _, accessor := range timeAccessors {
		source := at + accessor + `('+05:45')`
		checked, _ := basic().Compile(source)
		program, _ := basic().Program(checked)
		want, _, _ := program.Eval(map[string]any{})
		if got, _ := evaluate(t, strings.Replace(source, "+05:45", "Asia/Kathmandu", 1), nil); got != want.Value() {
			t.Errorf("%s: got %v, want %v", accessor, got, want)
		}
	}
}
