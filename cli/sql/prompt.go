package sql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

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

// sqlToken matches quoted text, a comment or one character. Quotes and comments may be unterminated.
var sqlToken = regexp.MustCompile(`(?s)'[^']*'?|"[^"]*"?|\x60[^\x60]*\x60?|\[[^]]*]?|--[^\n]*|/\*.*?(?:\*/|$)|.`)

func isBlankToken(token string) bool {
	comment, isBlock := strings.CutPrefix(token, "/*")
	return strings.TrimSpace(token) == "" || strings.HasPrefix(token, "--") || isBlock && strings.HasSuffix(comment, "*/")
}

// splitStatements returns the statements that end with a semicolon, and whether that is all of the text.
func splitStatements(text string) (statements []string, complete bool) {
	var current strings.Builder
	for _, token := range sqlToken.FindAllString(text, -1) {
		if current.Len() == 0 && (token == ";" || isBlankToken(token)) {
			continue
		}
		if current.WriteString(token); token == ";" {
			statements = append(statements, current.String())
			current.Reset()
		}
	}
	return statements, current.Len() == 0
}

// singleLine replaces each run of comments and white space outside quotes with a space.
func singleLine(statement string) string {
	var line strings.Builder
	for _, token := range sqlToken.FindAllString(statement, -1) {
		if !isBlankToken(token) {
			line.WriteString(token)
		} else if !strings.HasSuffix(line.String(), " ") {
			line.WriteByte(' ')
		}
	}
	return strings.TrimSpace(line.String())
}
