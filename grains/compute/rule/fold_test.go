package rule

import (
	"slices"
	"strings"
	"testing"
	"unicode"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

func folded(text string) string { return stringOf(fold(types.String(text))) }

func TestFold(t *testing.T) {
	for want, texts := range map[string][]string{
		"ines munoz":  {"INES MUNOZ", "Inés Muñoz", "INÉS MUÑOZ", "Ine\u0301s\u00a0Mun\u0303oz", "Ｉｎｅｓ　Ｍｕｎｏｚ"},
		"strasse":     {"Straße", "STRAẞE", "Stra\u00adsse", "\ufeffStr\u200basse\u200f", "𝐒𝐭𝐫𝐚𝐬𝐬𝐞"},
		"lokke dorde": {"Łøkke Đorđe", "ŁØKKE ĐORĐE"},
		"aegir thor":  {"Ægir Þór", "ǼGIR ÞÓR"},
		"isik ilgin":  {"Işık İlgin", "IŞIK İLGİN", "ışık i\u0307lgin"},
		"nguyen":      {"Nguyễn"},
		"o'neil-ray":  {"O’Neil–Ray"},
		"петр зайцев": {"Пётр Зайцев", "ПЕТР ЗАЙЦЕВ", "Петр Заи\u0306цев"},
		"οδυσσεασ":    {"Οδυσσέας", "ΟΔΥΣΣΕΑΣ"},
		"احمد":        {"أَحْمَد", "احـمد"},
		"דוד":         {"דָּוִד"},
		"ゴトウ":         {"ゴトウ", "ｺﾞﾄｳ", "コ\u3099トウ"},
		"김민준":         {"김민준", norm.NFD.String("김민준")},
		"कुमार":       {"कुमार"},
		"สมศักดิ์":    {"สมศักดิ์"},
		// Unicode 16 gave U+A7CB a lower case.
		"e\ua7cbe": {"É\ua7cbÉ"},
		"":         {"", "\u0301"},
	} {
		for _, text := range texts {
			if got := folded(text); got != want {
				t.Errorf("fold(%q) is %q, want %q", text, got, want)
			}
		}
	}
}

func TestFoldIgnoresTheCaseAndFormOfEveryCharacter(t *testing.T) {
	rangetable.Visit(foldable, func(r rune) {
		if unicode.In(r, unicode.Co, unicode.Cs) {
			return
		}
		want := folded(string(r))
		forms := []string{want, norm.NFD.String(string(r))}
		if other := unicode.SimpleFold(r); unicode.Is(foldable, other) {
			forms = append(forms, string(other))
		}
		for _, form := range forms {
			if got := folded(form); got != want {
				t.Errorf("fold(%+q) is %+q, but fold(%+q) is %+q", form, got, r, want)
			}
		}
	})
}

func TestFoldInExpressions(t *testing.T) {
	expect(t, true, `fold(email) == 'ada@example.com'`, `similarity(fold('ZOË'), fold('Zoe')) == 1`)
	expect(t, nil, `fold(none)`)
	expect(t, overLimit{}, `fold(cut)`, `fold(long)`)
	variables := []Variable{{Name: "fold", Type: cel.StringType}}
	sources := map[string]bool{`fold == 'É'`: false, `fold.trim() == 'É'`: false, `fold(fold) == 'e'`: true}
	for source, calls := range sources {
		e, fault := Review(source, variables)
		if fault != nil || e.Folds != calls || e.Evaluate([]any{"É"}) != true {
			t.Errorf("%s: got %+v (%v), want true with Folds = %t", source, e, fault, calls)
		}
	}
}

func TestFoldIsPricedByItsResult(t *testing.T) {
	ligatures := []ref.Val{types.String(strings.Repeat("\ufdfa", 5000))}
	if size := len(stringOf(fold(ligatures...))); size <= maxTextBytes || foldingPrice(ligatures) < unaffordable {
		t.Errorf("a result of %d bytes costs %d steps", size, foldingPrice(ligatures))
	}
}

func TestScreeningFitsTheDocumentedNames(t *testing.T) {
	variables := []Variable{TableVariable("lists.names", nil), {Name: "payee", Type: cel.StringType}}
	e, fault := NewExpression(`lists.names.exists(name, similarity(fold(name), payee) > 0.85)`, variables)
	if fault != nil {
		t.Fatal(fault)
	}
	for _, c := range []struct {
		name, payee string
		n           int
	}{{"Charles Babbage", "augusta ada king", 500}, {"Алиса Образцова", "борис пробников", 140}} {
		values := []any{testTable{keys: slices.Repeat([]string{c.name}, c.n)}, c.payee}
		if got, exceeded := e.EvaluateChecked(values, &Budget{}); got != false {
			t.Errorf("%d times %s: got %v, exceeded: %t", c.n, c.name, got, exceeded)
		}
	}
}

func BenchmarkFold(b *testing.B) {
	for _, name := range []string{"Charles Babbage", "Inés Muñoz Peña", "Анна Образцова", "김민준", "\ufdfa", "\ua7cbé"} {
		args := []ref.Val{types.String(name)}
		b.Run(name, func(b *testing.B) {
			steps := int64(0)
			for b.Loop() {
				steps = copyingPrice(args) + foldingPrice(args)
				fold(args...)
			}
			b.ReportMetric(float64(steps), "steps")
		})
	}
}
