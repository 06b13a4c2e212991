package ranking

import (
	"fmt"
	"os"
	"regexp"
	"testing"
)

func TestManualsRecipeForBannedItems(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/rankings.md")
	if err != nil {
		t.Fatal(err)
	}
	r := compileText(t, fmt.Sprintf(`
app: s
edition: 2
events: {ban: {fields: {visitor: string, item: string}}, home: {fields: {visitor: string}}}
entities:
  visitor: {key: visitor, features: {banned: {last: ban.item, n: 100}}}
  item: {key: item, features: {bans: {count: ban}}}
rank: {home: {each: item, from: request, %s}}`,
		regexp.MustCompile(`where: "[^"]*visitor\.banned[^"]*"`).Find(manual))).Event("home").Ranker
	store := fakeStore{values: map[string]map[string]any{"visitor/ada": {"banned": []any{"cap"}}}, down: "visitor/unread"}
	for visitor, want := range map[string]string{"ada": "[tee]", "new": "[cap tee]", "unread": "[]"} {
		req, fault := ReadRequest(r, fmt.Sprintf(`{"visitor":%q,"items":["cap","tee"]}`, visitor), 1)
		if fault != nil {
			t.Fatal(fault)
		}
		var keys []string
		for _, item := range req.Rank(store).Ranking.Items {
			keys = append(keys, item.Key)
		}
		if fmt.Sprint(keys) != want {
			t.Errorf("%s gets %v, want %s", visitor, keys, want)
		}
	}
}
