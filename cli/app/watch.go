package app

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	pollInterval = 250 * time.Millisecond
	// maxOutage is how long a wait outlasts an unavailable cluster.
	maxOutage = 5 * time.Minute
)

// watch shows the progress of background work until that is empty. progress gets nil if the app does not exist.
func watch(ctx context.Context, a *cli.App, t *cli.Target, name, work string,
	progress func(*appv1.App) (string, error),
) error {
	conn, err := t.DialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	line := a.NewLiveLine()
	defer line.Clear()
	for {
		var app *appv1.App
		err := rpcretry.Call(ctx, maxOutage, func() (err error) {
			if app, err = fetch(ctx, conn.Call("wait for "+work), name); rpcretry.Allowed(status.Code(err)) {
				line.Show("the cluster is unavailable; retrying")
			}
			return err
		})
		if err != nil && status.Code(err) != codes.NotFound {
			f := conn.Failure("wait for "+work, err)
			f.Next = work + " continues; see granary app show " + name
			return f
		}
		text, err := progress(app)
		if text == "" {
			return err
		}
		line.Show(text)
		retry.Sleep(ctx, pollInterval) // the next call reports an interruption
	}
}
