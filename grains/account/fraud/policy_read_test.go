package fraud

import (
	"bytes"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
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

func TestPolicyWithoutRulesKeepsDefaultRules(t *testing.T) {
	defaults := DefaultRules()
	if len(defaults) == 0 {
		t.Fatal("no default rules")
	}
	for text, want := range map[string]*fraudv1.Policy{
		"{}":                    {Rules: defaults},
		"blocked_accounts: [a]": {Rules: defaults, BlockedAccounts: []string{"a"}},
		"rules: []":             {},
	} {
		if got, err := ReadPolicy(strings.NewReader(text)); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}

func inUTF16(text string) string {
	text, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	return text
}

func TestPolicySpellings(t *testing.T) {
	const json = `{"maturityDays": 7.0, "blockedAccounts": ["a\/b", "c\\/d", "\ud83d\ude00"]}`
	for _, text := range []string{json, inUTF16(json), "```json\n" + json + "\n```\n"} {
		got, err := ReadPolicy(strings.NewReader(text))
		if err != nil || got.GetMaturityDays() != 7 || strings.Join(got.GetBlockedAccounts(), " ") != `a/b c\/d 😀` {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func TestBadPolicy(t *testing.T) {
	for _, c := range [][2]string{
		{"# nothing", "empty"},
		{"{}\n---\n{}", "one document"},
		{"rules:\n\t- name: a", "line 2 has a tab"},
		{"maturity_days:\u00a01\nrules: []", "line 1 has a no-break space"},
		{"// note\n{\n\"rules\": []}", "comment on line 1"},
		{"[]", "want a mapping"},
		{"rules:\n- when: '" + strings.Repeat("{1:", 33) + "'", "line 2, column 9: brackets are nested more than 32"},
		{"blocked_accounts: [&a " + strings.Repeat("x", 500) + strings.Repeat(",*a", 3000) + "]", "aliases expand"},
		{"rules:\n- when: merchant == \"STORE #1\"", "# starts a comment"},
		{"blocked_merchants:\n- TEA ROOM #7", `line 2, column 3: "#7" is a comment, so the value would be "TEA ROOM"`},
		{"blocked_merchants:\n- KIOSK # 12", "is a comment"},
		{"rules:\n- when: currency == \"gbp\"", `line 2, column 9: currency is never "gbp"`},
		{"rules: []\ntreshold: 1", `line 2, column 1: unknown key "treshold"`},
		{`{"rules": [{"if": ""}]}`, `line 1, column 13: unknown key "if"`},
		{"maturity_days: 1\nmaturityDays: 2", "line 2, column 1: maturityDays appears twice"},
		{"maturity_days: -1", "line 1, column 16"},
		{"review_threshold: NaN", "want a probability"},
		{"rules:\n- {name: a, outcome: review}", "rule 1"},
		{"blocked_accounts: 7", "must be a list"},
		{"rules:\n- outcome: deny", "line 2, column 12: outcome: want approve"},
		{"rules:\n- name: a\n  when: probability > typo", "line 3, column 9"},
		{inUTF16("rules:\n- when: ! largest_amount"), "line 2: put a condition"},
		{"rules:\r- when: ! largest_amount", "line 2: put a condition"},
		{"rules:\n- 'when': &a # why\n    ! largest_amount", "line 3: put a condition"},
		{`rules: [{name: "rule #1", when: ! largest_amount}]`, "line 1: put a condition"},
		{"rules:\n- when: !largest_amount", "in quotes"},
		{"rules:\n- name: a\n  outcome: review\n  when: ! largest_amount", "in quotes"},
	} {
		if _, err := ReadPolicy(strings.NewReader(c[0])); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: got %v, want %q", c[0], err, c[1])
		}
	}
}

func TestPlainCommentsAreAllowed(t *testing.T) {
	const text = `maturity_days: 7 #days
blocked_merchants:
  - "BAKERY #3" #quoted
  - GARAGE # since March
`
	if _, err := ReadPolicy(strings.NewReader(text)); err != nil {
		t.Error(err)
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

func TestOversizedRulesAreRefusedBeforeTheyAreCompiled(t *testing.T) {
	text := "rules:\n" + strings.Repeat("- when: misspelled in ["+strings.Repeat("1,", 1000)+"1]\n", 30)
	if _, err := ReadPolicy(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), "symbols in all") {
		t.Error(err)
	}
}
