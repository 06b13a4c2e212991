package rule

import (
	"strings"
	"testing"

	"cel.dev/cel-go/common/ast"
)

func TestCheckNesting(t *testing.T) {
	deep := strings.Repeat("(", maxNesting+1)
	for condition, valid := range map[string]bool{
		deep[1:]: true, deep: false, strings.Repeat("{1:[", 17): false, strings.Repeat("(1)+", 100): true,
		`"\"` + deep + `"`: true, `'''a'` + deep + `'''`: true, "// " + deep: true,
		`r"\" + ` + deep + `""`: false, "// '\n" + deep + "'": false, strings.Repeat(`(")"+`, 33): false,
	} {
		if err := CheckNesting(condition); (err == nil) != valid {
			t.Errorf("%s: %v", condition, err)
		}
	}
}

func TestTokens(t *testing.T) {
	for condition, want := range map[string]int{
		`hour in [-1, 20] // a b`: 8, `br'\' + "a b"`: 3, `1 + "\"\" (`: 3, strings.Repeat(`"\`, 1<<19): 0,
	} {
		if got := tokens(condition); len(got) != want {
			t.Errorf("%.40s: got %q, want %d tokens", condition, got, want)
		}
	}
}

// FuzzCheckNesting checks that no text hides nested lists from CheckNesting.
func FuzzCheckNesting(f *testing.F) {
	f.Add(`r'\' + `, ` + ''`)
	f.Add(`currency in ["""a"""] || `, "// x")
	f.Fuzz(func(t *testing.T, before, after string) {
		condition := before + strings.Repeat("[", maxNesting+1) + strings.Repeat("]", maxNesting+1) + after
		if CheckNesting(condition) != nil {
			return
		}
		env, _ := NewLanguage(nil).environment()
		parsed, issues := env.Parse(condition)
		if issues.Err() != nil {
			return
		}
		for _, e := range ast.MatchDescendants(ast.NavigateAST(parsed.NativeRep()), ast.KindMatcher(ast.ListKind)) {
			depth := 0
			for ok := true; ok && e.Kind() == ast.ListKind; e, ok = e.Parent() {
				depth++
			}
			if depth > maxNesting {
				t.Fatalf("accepted %q", condition)
			}
		}
	})
}
