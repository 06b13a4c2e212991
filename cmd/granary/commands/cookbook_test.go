package commands

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var documentedApp = regexp.MustCompile("(?s)```yaml\n(app: (\\S+).*?)```")

func TestCookbook(t *testing.T) {
	for _, page := range []string{"cookbook.md", "app-tests.md"} {
		text, err := os.ReadFile("../../../docs/guides/" + page)
		if err != nil {
			t.Fatal(err)
		}
		apps := documentedApp.FindAllSubmatchIndex(text, -1)
		if len(apps) == 0 || len(apps) != strings.Count(string(text), "```yaml") {
			t.Errorf("%s has %d apps; each YAML block must be one", page, len(apps))
		}
		for _, at := range apps {
			t.Run(string(text[at[4]:at[5]]), func(t *testing.T) {
				// With the padding, a failure names the line of the page.
				padding := strings.Repeat("\n", strings.Count(string(text[:at[2]]), "\n"))
				s := &session{t: t, dir: "no-directory", target: "no-target"}
				out := s.granary("app test -", padding+string(text[at[2]:at[3]]))
				if !strings.Contains(out, " 0 failed\nexit 0") {
					t.Errorf("%s has failures or warnings:\n%s", page, out)
				}
			})
		}
	}
}
