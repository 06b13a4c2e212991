package sql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/sqlc-dev/meyer/lexer"
	"github.com/sqlc-dev/meyer/token"

	"github.com/granary-dev/granary/cli"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func (c *sqlClient) openPrompt(cmd *cobra.Command, in *sqlInput, historyFile string) error {
	request, err := in.request(cmd)
	if err != nil {
		return err
	}
	if len(request.Parameters) > 0 {
		return cli.Usage(cmd, "--param needs a statement")
	}
	ctx := cmd.Context()
	if _, err := c.listTables(ctx); err != nil { // report a wrong target before the user types a query
		return err
	}
	fmt.Fprintf(c.Err, "Connected to %s. End a statement with ; or type .help\n", c.conn.Target)
	editor := newLineEditor(c.App, historyFile)
	for {
		statements, err := readStatements(ctx, editor)
		if errors.Is(err, io.EOF) {
			fmt.Fprintln(c.Err)
			return nil
		}
		if err != nil {
			return err
		}
		for _, request.Sql = range statements {
			if word := dotWords(request.Sql)[0]; word == ".quit" || word == ".exit" {
				return nil
			}
			editor.history.remember(singleLine(request.Sql))
			err := c.executeAtPrompt(ctx, request)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil {
				c.Report(cli.FailureOf(cmd, err))
				break
			}
		}
	}
}

func (c *sqlClient) executeAtPrompt(ctx context.Context, request *sqlv1.StreamQueryRequest) error {
	if words := dotWords(request.Sql); words[0] == ".mode" {
		return rowFormat{&c.Format}.Set(strings.Join(words[1:], " "))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.OnInterrupt(cancel) // it stays, so that a late Ctrl-C does not end the prompt
	return c.execute(ctx, request)
}

// readStatements reads lines until they form a dot command or complete statements. Ctrl-C returns none.
func readStatements(ctx context.Context, editor *lineEditor) ([]string, error) {
	for text, prompt := "", "granary> "; ; prompt = "    ...> " {
		line, err := editor.readLine(ctx, prompt)
		switch {
		case err != nil, editor.interrupted:
			return nil, err
		case text == "" && isDotCommand(line):
			return []string{line}, nil
		}
		text += line + "\n"
		if statements, complete := splitStatements(text); complete {
			return statements, nil
		}
	}
}

// splitStatements returns the statements that end with a semicolon, and whether that is all of the text.
func splitStatements(text string) (statements []string, complete bool) {
	tokens, trivia := lexer.LexFile(text)
	start := -1
	for _, t := range tokens {
		switch {
		case t.Kind == token.SEMI && start >= 0:
			statements, start = append(statements, text[start:t.End]), -1
		case t.Kind != token.SEMI && start < 0 && strings.TrimSpace(t.Text(text)) != "": // not a no-break space
			start = t.Pos
		}
	}
	inComment := slices.ContainsFunc(trivia, func(t token.Token) bool {
		comment, isBlock := strings.CutPrefix(t.Text(text), "/*")
		return isBlock && !strings.HasSuffix(comment, "*/")
	})
	return statements, start < 0 && !inComment
}

// singleLine replaces each run of comments and white space outside quotes with a space.
func singleLine(statement string) string {
	var line strings.Builder
	end := 0
	for _, t := range lexer.Lex(statement) {
		if t.Pos > end {
			line.WriteByte(' ')
		}
		line.WriteString(t.Text(statement))
		end = t.End
	}
	return strings.TrimSpace(line.String())
}
