package load

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/actorcalls"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const loadActors = "load run actors"

func actorsCommand(a *cli.App) *cobra.Command {
	r := newRun(a, "granary app show APP", &cobra.Command{
		Use:   "actors APP --call TEMPLATE...",
		Short: "Call methods of an app's actors",
		Long: `Calls methods of APP's actors, and counts rejections apart from errors. Each --call is a Go
text/template of ACTOR/KEY METHOD [ARGUMENTS], with the generators of "granary load run template". The calls change
the actors, and their states are not verified. --reads reads their states.

Each call has an idempotency key, and is retried for up to a minute after temporary errors. Rate and latency cover the
calls that succeeded or were rejected. It exits 1 if there were none.

JSON output: load, settings and cluster as for "granary load run transactions", and calls (succeeded, rejected, errors,
retries, methods). A method has name, succeeded, rejected, errors, rejection_reasons and error_reasons.`,
		Example: `  granary load run actors bank --call 'wallet/{{int 1 1000}} deposit {"cents": 5}' --callers 16
  granary load run actors bank --rate 500 --fail-if 'errors>0' --call 'wallet/{{zipf 99 1.1}} deposit {"cents": 5}'
  granary load run actors bank --mix 3,1 --call 'wallet/a deposit {"cents": 5}' --call 'wallet/a release {"id": "h"}'`,
		Args: cli.ExactArgs(1, "the name of one app"),
	})
	o := actorcalls.Options{}
	f := r.addPacing(10 * time.Second)
	f.Lookup("rate").Usage = "`rate` of calls per second, or max"
	f.Lookup("reads").Usage = "`fraction` of operations that read an actor, in addition to the calls of --rate"
	f.StringArrayVar(&o.Calls, "call", nil, "`text` of a call, which may have placeholders; repeatable")
	f.UintSliceVar(&o.Mix, "mix", nil, "weight of each --call, as a `number`; comma-separated (default: equal)")
	f.Lookup("mix").DefValue = "" // pflag would show "[]"
	f.IntVar(&r.Callers, "callers", 64, "highest `number` of calls in flight")
	r.open = func(ctx context.Context, args []string) (loadtest.Workload, error) {
		switch {
		case len(o.Calls) == 0:
			return nil, r.usage("%s requires --call 'ACTOR/KEY METHOD [ARGUMENTS]'", r.cmd.CommandPath())
		case r.Callers < 1 || r.Callers > maxCallers:
			return nil, r.usage("--callers must be from 1 to %d", maxCallers)
		case r.Profile.HasBatchSize():
			return nil, r.usage("--profile cannot set a batch size, because calls are sent one by one")
		}
		app, err := r.activeApp(ctx, args[0])
		if err != nil {
			return nil, err
		}
		o.Run, o.Seed = driver.NewRunID(), r.seed
		feed, err := actorcalls.New(app.Active.Spec, o)
		if err != nil {
			return nil, r.usage("%s: %w", r.name, err)
		}
		r.Settings["app"] = fmt.Sprintf("%s sha256:%.6x", args[0], digestWithScripts(app.Active))
		return loadtest.Actors(args[0], feed), nil
	}
	return r.cmd
}

// digestWithScripts lets a comparison of two runs notice an edited script.
func digestWithScripts(version *appv1.AppVersion) [sha256.Size]byte {
	text := []byte(version.Source)
	for _, actor := range version.Spec.Actors {
		text = append(text, actor.Script...)
		for _, shared := range actor.Shared {
			text = append(text, shared.Text...)
		}
	}
	return sha256.Sum256(text)
}
