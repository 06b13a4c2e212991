package fraudclient

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const validPolicy = `
reviewThreshold: 0.25
maturity_days: 0
blocked_accounts: &keys [007, 1e3, true]
allowed_merchants: *keys
blocked_merchants:
rules:
  - name: dollars
    when: |
      currency == "USD"
    outcome: Decline
`

func TestReadPolicy(t *testing.T) {
	const json = `{
		"reviewThreshold":0.25, "maturityDays": 0,
		"blockedAccounts": ["007", "1e3", "true"], "allowedMerchants": ["007", "1e3", "true"],
		"rules": [{"name": "dollars", "when": "currency == \"USD\"\n", "outcome": "OUTCOME_DECLINE"}]}`
	var want fraudv1.Policy
	if err := protojson.Unmarshal([]byte(json), &want); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{validPolicy, json, "\ufeff" + strings.ReplaceAll(validPolicy, "\n", "\r\n")} {
		if got, err := ReadPolicy(strings.NewReader(text)); err != nil || !proto.Equal(got, &want) {
			t.Errorf("%s\ngot %v, %v", text, got, err)
		}
	}
}

func TestBadPolicy(t *testing.T) {
	for _, c := range [][2]string{
		{"# nothing", "empty"},
		{"{}\n---\n{}", "one document"},
		{"[]", "want a mapping"},
		{"rules: []\ntreshold: 1", `line 2, column 1: unknown key "treshold"`},
		{`{"rules": [{"if": ""}]}`, `line 1, column 13: unknown key "if"`},
		{"maturity_days: 1\nmaturityDays: 2", "line 2, column 1: maturityDays appears twice"},
		{"maturity_days: -1", "line 1, column 16"},
		{"review_threshold: NaN", "want a probability"},
		{"rules:\n- {name: a, outcome: review}", "rule 1"},
		{"blocked_accounts: 7", "must be a list"},
		{"rules:\n- outcome: deny", "line 2, column 12: outcome: want approve"},
		{"rules:\n- name: a\n  when: probability > typo", "line 3, column 9"},
		{"rules:\n- when: !largest_amount", "in quotes"},
		{"rules:\n- name: a\n  outcome: review\n  when: ! largest_amount", "in quotes"},
	} {
		if _, err := ReadPolicy(strings.NewReader(c[0])); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: got %v, want %q", c[0], err, c[1])
		}
	}
}

func FuzzPolicyRoundTrip(f *testing.F) {
	f.Add(validPolicy)
	f.Add(`{"allowedAccounts": ["null", "a: b", " #", "<<"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		policy, err := ReadPolicy(strings.NewReader(text))
		if err != nil {
			return
		}
		var shown bytes.Buffer
		if err := WritePolicy(&shown, &fraudv1.ActivePolicy{Policy: policy}); err != nil {
			t.Fatal(err)
		}
		if again, err := ReadPolicy(&shown); err != nil || !proto.Equal(policy, again) {
			t.Fatalf("%v became %v, %v", policy, again, err)
		}
	})
}
