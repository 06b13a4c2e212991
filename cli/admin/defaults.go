package admin

import (
	"context"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// listTimeout keeps a slow shard from holding up the status.
const listTimeout = 2 * time.Second

// defaultsNotices names the apps that have yet to be applied with this release's defaults. The node lists only those
// that the caller may see.
func defaultsNotices(ctx context.Context, t *cli.Target) []*granaryv1.Warning {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	r, _ := appv1.NewAppServiceClient(t.Call("status")).ListApps(ctx, &appv1.ListAppsRequest{}) // health does not need it
	var names []string
	for _, app := range r.GetApps() {
		if cli.HasEarlierDefaults(app) {
			names = append(names, app.Name)
		}
	}
	if names == nil {
		return nil
	}
	return []*granaryv1.Warning{{Condition: "app_defaults", Remedy: cli.DefaultsRemedy,
		Message: "these apps still have the defaults of an earlier release: " + strings.Join(names, ", ")}}
}
