package commands

import (
	"regexp"
	"strings"
	"testing"
)

func TestSavedListsLoadAsTheyWereSaved(t *testing.T) {
	run := startLimitApp(t)
	run(`app block shop card thief 'two  words' '"quoted"' 'a block never' NULL`, "", "blocked 5 keys")
	run("app block shop card paused --for 1h", "", "blocked 1 key")
	run("app allow shop card friend", "", "allowed 1 key")
	run("app block shop cents 666", "", "blocked 1 key")
	output := func(line string) string { return strings.TrimSuffix(run(line, "", "exit 0"), "exit 0\n") }
	// A loaded expiry is later by the time of the call.
	anyExpiry := regexp.MustCompile(`"expireTime":"[^"]+"`)
	entries := func(app string) string { return anyExpiry.ReplaceAllString(output("app lists -o json "+app), "ends") }
	for _, format := range []string{"table", "json"} {
		saved := output("app lists shop -o " + format)
		run("app apply -", strings.Replace(limitApp, "shop", format, 1), "applied")
		run("app block "+format+" card --from -", saved, "granary app lists "+format+" --from")
		run("app lists "+format, "", "no listed keys")
		run("app lists "+format+" --from -", saved, "loaded 8 keys")
		if got, want := entries(format), entries("shop"); got != want {
			t.Errorf("%s: loaded\n%s\nwant\n%s", format, got, want)
		}
		run("app unlist "+format+" cents --from -", saved, "unlisted 1 key exit")
	}

	const entry = `{"name":"card","key":"new","list":"block","expireTime":"2001-01-01T00:00:00Z"}`
	run("app block shop card --from -", entry, "skipped 1 expired or unused key")
	run("app allow shop card --from -", entry, "has saved entries")
	utf16 := "\xff\xfe" + strings.Join(strings.Split(entry, ""), "\x00") + "\x00"
	run("app allow shop card --from -", utf16, "has saved entries")
	run("app allow shop card --from -", "# saved today\n"+entry, "the lists are unchanged")
	run("app lists shop --from -", entry+`{"name":"card"`, "the lists are unchanged")
	run("app lists shop --from -", "thief", "has no such entries")
	run("app block shop card --from -", output("app list shop block_list -o json"), "starts with its name")
}
