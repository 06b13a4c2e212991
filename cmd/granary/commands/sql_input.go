package commands

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"google.golang.org/protobuf/types/known/timestamppb"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const maxStatementBytes = 1 << 20

// sqlInput holds the flags that describe a query.
type sqlInput struct {
	file, at   string
	parameters []string
}

func (in *sqlInput) addTo(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&in.file, "file", "f", "", "read the statement from this `file`; - is standard input")
	cmd.Flags().StringArrayVarP(&in.parameters, "param", "p", nil, "bind a parameter, as `NAME=VALUE`; repeatable")
}

func (in *sqlInput) addAt(cmd *cobra.Command) {
	cmd.Flags().StringVar(&in.at, "at", "", "read the data as of this journal `time`, or an age such as 10m")
}

func oneStatement(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return usageFailure(cmd, "%s takes one argument, got %d; put the statement in quotes", cmd.CommandPath(), len(args))
	}
	return nil
}

// request returns a request without its statement.
func (in *sqlInput) request(cmd *cobra.Command) (*sqlv1.StreamQueryRequest, error) {
	parameters, err := parseParameters(in.parameters)
	if err != nil {
		return nil, usageFailure(cmd, "%v", err)
	}
	request := &sqlv1.StreamQueryRequest{Parameters: parameters}
	if cmd.Flags().Changed("at") {
		at, err := parseMoment(in.at, time.Now())
		if err != nil {
			return nil, usageFailure(cmd, "--at: %v", err)
		}
		request.At = timestamppb.New(at)
	}
	return request, nil
}

// readStatement returns the request for the statement in args, the file or standard input.
func (a *app) readStatement(cmd *cobra.Command, in *sqlInput, args []string) (*sqlv1.StreamQueryRequest, error) {
	request, err := in.request(cmd)
	switch {
	case err != nil:
		return nil, err
	case len(args) > 0 && in.file != "":
		return nil, usageFailure(cmd, "pass a statement or --file, not both")
	case len(args) > 0 && args[0] != "-":
		request.Sql = args[0]
	case len(args) > 0 || in.file != "" || !a.screen.inTerminal:
		request.Sql, err = readUntilDone(cmd.Context(), func() (string, error) { return a.readSQLFile(in.file) })
	}
	switch {
	case err != nil:
		return nil, err
	case strings.TrimSpace(request.Sql) == "":
		return nil, usageFailure(cmd, "no statement: pass one as the argument, with --file or on standard input")
	case !utf8.ValidString(request.Sql) || strings.ContainsRune(request.Sql, 0):
		return nil, usageFailure(cmd, "the statement is not UTF-8 text")
	}
	return request, nil
}

func (a *app) readSQLFile(path string) (string, error) {
	in := a.In
	if path != "" && path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer f.Close()
		in = f
	}
	decoded := transform.NewReader(in, unicode.BOMOverride(transform.Nop))
	text, err := io.ReadAll(io.LimitReader(decoded, maxStatementBytes+1))
	if len(text) > maxStatementBytes {
		return "", errors.New("the statement is larger than 1 MiB")
	}
	return string(text), err
}

// readUntilDone abandons a read when ctx ends, because a read of standard input cannot be canceled.
func readUntilDone(ctx context.Context, read func() (string, error)) (string, error) {
	var text string
	done := make(chan error, 1)
	go func() {
		var err error
		text, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return text, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
