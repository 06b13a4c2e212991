package app

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/apps/write/actorcall"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type resultView struct {
	Result    json.RawMessage `json:"result"`
	ID        string          `json:"id"`
	Duplicate bool            `json:"duplicate"`
}

func callCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var id string
	many := &repair{app: a, target: t}
	cmd := &cobra.Command{
		Use:   "call APP (ACTOR/KEY | ACTOR --query SQL) METHOD [JSON]",
		Short: "Call a method of one actor, or of many",
		Long: `Calls a method, and prints its result as JSON. The arguments are a JSON object; - reads it from standard input.
Integers are exact. Only the app's admins can call a method that starts with _.

The command waits for a deferred result and retries temporary errors, until --timeout. Its attempts share an
idempotency key, so the method runs once. A repeat with the same --id within 24 hours returns the first result.

The exit code is 1 if the script rejects the call (reason REJECTED) or fails (SCRIPT_FAILED). Neither changes the actor.

--query calls each key that a statement returns in its only column, after a confirmation. A repeat of the command within
24 hours skips the keys for which the same method and arguments have succeeded, and tries the others again. To call all
keys once more, give it a new --id. The exit code is 1 unless every key has succeeded.

JSON output: result, id, and duplicate (an earlier attempt had the id). With --query: dryRun, keys, succeeded,
duplicates (done before), rejected, failed, unknown, notCalled, and problems with key, outcome and reason.`,
		Example: `  granary app call bank wallet/ada deposit '{"cents": 500}'
  granary app call bank wallet/ada transfer '{"to": "bob", "cents": 200}' --id order-17
  granary app call bank wallet _recount --query 'SELECT key FROM bank_wallet WHERE cents < 0'`,
		Args:              argsBetween(3, 4, "an app, ACTOR/KEY, a method and optionally JSON in single quotes"),
		ValidArgsFunction: completeActor(t, true),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch changed := cmd.Flags().Changed; {
			case changed("id") && id == "":
				return cli.Usage(cmd, "--id is empty; give it a value, or leave it out")
			case changed("query"):
				return many.run(cmd, args, id)
			case slices.ContainsFunc(repairFlags, changed):
				return cli.Usage(cmd, "--yes, --dry-run and --concurrency need --query")
			}
			return callOne(cmd, a, t, args, cmp.Or(id, rand.Text()))
		},
	}
	cmd.Flags().StringVar(&id, "id", "", "idempotency `key` (default: a random one, or with --query a fixed one)")
	many.addFlags(cmd)
	return cmd
}

func callOne(cmd *cobra.Command, a *cli.App, t *cli.Target, args []string, id string) error {
	req, err := callRequest(cmd, a, args, id)
	if err != nil {
		return err
	}
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	res, err := callActor(cmd.Context(), conn, req)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(resultView{json.RawMessage(res.Json), id, res.Duplicate})
	}
	return a.PrintJSONLine(json.RawMessage(res.Json))
}

func callRequest(cmd *cobra.Command, a *cli.App, args []string, id string) (*appv1.CallActorRequest, error) {
	name, key, err := splitActor(cmd, args[1])
	if err != nil {
		return nil, err
	}
	arguments, err := readArguments(cmd, a, append(args, document.Object)[3])
	return &appv1.CallActorRequest{App: args[0], Actor: name, Key: key, Method: args[2], Json: arguments,
		RequestId: id, Repair: actorcall.Private(args[2])}, err
}

// readArguments returns the JSON object in text, or for "-" the one on standard input.
func readArguments(cmd *cobra.Command, a *cli.App, text string) (string, error) {
	if text == "-" {
		if a.Screen.InTerminal {
			fmt.Fprintln(a.Err, "type JSON; Ctrl-D ends")
		}
		data, err := charset.ReadAll(a.In, actorkind.MaxArgumentBytes)
		if err != nil {
			return "", err
		}
		text = string(data)
	}
	if len(text) > actorkind.MaxArgumentBytes {
		return "", cli.Usage(cmd, "the arguments are larger than %d KiB", actorkind.MaxArgumentBytes>>10)
	}
	value, err := document.Parse(text)
	if err == nil && value.Json == document.Object {
		return text, nil
	}
	f := cli.Usage(cmd, "the arguments are not a JSON object")
	if err != nil {
		f = cli.Usage(cmd, "the arguments: %w", err)
	}
	f.Next = `name them in an object in single quotes, as in '{"cents": 5}'`
	return "", f
}

// callActor repeats a call after temporary errors, but fails at once if no node has ever answered.
func callActor(ctx context.Context, conn *cli.Conn, req *appv1.CallActorRequest) (*appv1.CallActorResponse, error) {
	ctx, cancel := conn.WithTimeout(ctx)
	defer cancel()
	backoff := retry.Backoff{Within: conn.Timeout}
	for first := true; ; first = false {
		res, err := appv1.NewActorServiceClient(conn).CallActor(ctx, req)
		if err == nil {
			return res, nil
		}
		if first && conn.IsDown(err) && !conn.MayBeBack(err) {
			return nil, conn.Failure("app call", err)
		}
		st := status.Convert(err)
		if !rpcretry.Temporary(err) || !backoff.Wait(ctx, rpcretry.Delay(st.Proto())) {
			return nil, explainCall(conn.Failure("app call", err), st.Code(), req)
		}
	}
}

// explainCall replaces the advice that is meant for kinds in Go.
func explainCall(f *cli.Failure, code codes.Code, req *appv1.CallActorRequest) *cli.Failure {
	switch {
	case rpcretry.Allowed(code), code == codes.Canceled:
		f.Next = "the call may still take effect; for its result, repeat it with --id=" +
			cli.Plain(cli.ShellQuote(req.RequestId))
	case f.Reason == answer.Rejected, f.Reason == actorcall.ActorDeleted:
		f.Next = ""
	case f.Reason == actorcall.ScriptFailed:
		f.Next = "the call has changed nothing; fix the script, and apply the app again"
	case f.Reason == answer.IDConflict:
		f.Next = "use another --id, or repeat the first call unchanged"
	}
	return f
}
