package app

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// namesActor reports whether the deletion is of an actor, which the app may have removed. After an error it returns
// false, and the deletion of an entity then reports the cause.
func (d *deletion) namesActor(ctx context.Context, conn grpc.ClientConnInterface) bool {
	app, err := fetch(ctx, conn, d.App)
	active := app.GetActive().GetSpec()
	switch {
	case err != nil, slices.Contains(entityNames(active), d.Entity):
		return false
	case declaresActor(app, d.Entity), hasOnlyActors(active):
		return true
	}
	_, err = d.getActor(ctx, conn)
	return err == nil
}

func (d *deletion) getActor(ctx context.Context, conn grpc.ClientConnInterface) (*appv1.GetActorResponse, error) {
	return appv1.NewActorServiceClient(conn).GetActor(ctx, &appv1.GetActorRequest{App: d.App, Actor: d.Entity, Key: d.Key})
}

func (d *deletion) deleteActor(ctx context.Context, a *cli.App, conn grpc.ClientConnInterface) error {
	before, err := d.getActor(ctx, conn) // a suspended actor cannot be read, but can be deleted
	existed := before.GetSeq() > 0
	if !d.dryRun {
		existed, err = d.eraseActor(ctx, conn)
	}
	if err != nil {
		return err
	}
	if waiting := len(before.GetRequests()); waiting > 0 {
		fmt.Fprintf(a.Err, "warning: it waits for %s; its calls, events and requests are still delivered, but it will not "+
			"finish or undo its steps\n", cli.Plural(waiting, "result"))
	}
	text := d.subject() + " does not exist"
	if existed {
		text = fmt.Sprintf("%s %s, with its timers, history, dead letters and messages",
			d.tense("deleted", "would delete"), d.subject())
	}
	view := map[string]any{"app": d.App, "actor": d.Entity, "key": d.Key, "dryRun": d.dryRun, "existed": existed}
	return a.Result(view, text)
}

func (d *deletion) eraseActor(ctx context.Context, conn grpc.ClientConnInterface) (existed bool, _ error) {
	req := &appv1.DeleteActorRequest{App: d.App, Actor: d.Entity, Key: d.Key}
	res, err := appv1.NewActorServiceClient(conn).DeleteActor(ctx, req)
	return res.GetExisted(), err
}
