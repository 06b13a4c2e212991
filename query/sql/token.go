package sql

import (
	"iter"
	"slices"
	"strings"

	"github.com/sqlc-dev/meyer/lexer"
)

// token is a token of a statement, or a group of them in parentheses or from CASE to END.
type token struct {
	// text is in lower case. A group has its first token's.
	text       string
	start, end int // offsets in the statement
	inner      []*token
}

// tokenize groups the tokens of a statement that SQLite has accepted.
func tokenize(statement string) []*token {
	open := []*token{{}}
	for _, lexed := range lexer.Lex(statement) {
		t := &token{text: strings.ToLower(lexed.Text(statement)), start: lexed.Pos, end: lexed.End}
		switch group := open[len(open)-1]; {
		case t.is(";", ""): // the last token is empty
		case t.text == ")" && len(open) > 1,
			t.text == "end" && group.text == "case" && last(group.inner).endsOperand(): // END may name a column
			group.end, open = t.end, open[:len(open)-1]
		default:
			if group.inner = append(group.inner, t); t.is("(", "case") {
				open = append(open, t)
			}
		}
	}
	return open[0].inner
}

// at returns an empty token outside the list.
func at(tokens []*token, i int) *token {
	if i < 0 || i >= len(tokens) {
		return &token{}
	}
	return tokens[i]
}

func last(tokens []*token) *token { return at(tokens, len(tokens)-1) }

func (t *token) is(texts ...string) bool { return slices.Contains(texts, t.text) }

func (t *token) startsWith(characters string) bool {
	return t.text != "" && strings.Contains(characters, t.text[:1])
}

func (t *token) isString() bool { return t.startsWith("'") }

func (t *token) isLiteral() bool {
	return t.startsWith("'0123456789.") && t.text != "." || strings.HasPrefix(t.text, "x'") || t.is("null")
}

// separates reports whether a token ends a term: an expression without AND and OR, with its alias.
func (t *token) separates() bool {
	return t.is(",", "and", "or", "when", "then", "else") || t.startsClause()
}

func (t *token) startsClause() bool {
	return t.is("select", "values", "from", "join", "on", "where", "group", "having", "order", "limit", "union", "except",
		"intersect")
}

// bindsTightly reports whether a token is an operator that takes its operands before a comparison does.
func (t *token) bindsTightly() bool {
	return t.is("||", "->", "->>", "+", "-", "*", "/", "%", "&", "|", "<<", ">>", "~", "collate")
}

func (t *token) compares() bool {
	return t.is("=", "==", "!=", "<>", "<", "<=", ">", ">=", "is", "between", "in")
}

func (t *token) endsOperand() bool {
	return !t.separates() && !t.bindsTightly() && !t.compares() &&
		!t.is("", ".", "not", "distinct", "all", "by", "like", "glob", "regexp", "escape", "over")
}

// hasAlias reports whether a term of a select list ends in an alias.
func hasAlias(term []*token) bool {
	return at(term, len(term)-2).endsOperand() && !last(term).is("(", "case")
}

// startsFrame reports whether the token at i is the BETWEEN of a window frame. A column may also be named rows.
func startsFrame(term []*token, i int) bool {
	return term[i].is("between") && at(term, i-1).is("rows", "range", "groups") &&
		slices.ContainsFunc(term[i:], func(t *token) bool { return t.is("preceding", "following", "row") })
}

// name returns an identifier or string without its quotes.
func (t *token) name() string { return strings.Trim(t.text, "\"`[]'") }

// items splits the tokens of a group at its commas.
func (t *token) items() [][]*token {
	items := [][]*token{nil}
	for _, inner := range t.inner {
		if inner.is(",") {
			items = append(items, nil)
		} else {
			items[len(items)-1] = append(items[len(items)-1], inner)
		}
	}
	return items
}

// results returns the items of a subquery's select lists.
func (t *token) results() (all [][]*token) {
	start := -1
	for i, next := range append(slices.Clip(t.inner), &token{}) {
		switch {
		case next.is("select"), next.is("distinct", "all") && i == start:
			start = i + 1
		case start < 0, next.is("from") && t.inner[i-1].is("distinct"):
		case next.is(",", "") || next.startsClause() || next.is("window") && at(t.inner, i+2).is("as"):
			if all, start = append(all, t.inner[start:i]), -1; next.is(",") {
				start = i + 1
			}
		}
	}
	return all
}

func (t *token) isQuery() bool { return at(t.inner, 0).is("select", "values", "with") }

// terms yields the terms of a group, each with the keyword of its clause.
func terms(tokens []*token) iter.Seq2[string, []*token] {
	return func(yield func(string, []*token) bool) {
		clause, start, between := "", 0, 0
		for i, t := range tokens {
			switch {
			case t.is("between"):
				between++
			case t.is("and") && between > 0:
				between--
			case t.separates() && !(t.is("from") && at(tokens, i-1).is("distinct")):
				if !yield(clause, tokens[start:i]) {
					return
				}
				if start = i + 1; t.startsClause() {
					clause = t.text
				}
			}
		}
		yield(clause, tokens[start:])
	}
}
