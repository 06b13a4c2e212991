package topic

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// noteTimers is for a new subscription that starts in the past. It names the timers that those messages do not start.
func noteTimers(a *cli.App, cmd *cobra.Command, t *cli.Target, sink *messagingv1.KindSink) {
	res, err := appv1.NewAppServiceClient(t.For(cmd)).GetApp(cmd.Context(), &appv1.GetAppRequest{App: sink.App})
	if err != nil {
		return // the subscription exists all the same
	}
	s := res.App.GetActive().GetSpec()
	timers := appcli.TimersAfter(s, sink.Type)
	if sink.Source != "" { // not every caller is shown its routes
		timers = spec.Names(spec.Timers(s))
	}
	if len(timers) > 0 {
		fmt.Fprintf(a.Err, "note: messages from before the subscription count in features, but start no timers (%s)\n",
			strings.Join(timers, ", "))
	}
}
