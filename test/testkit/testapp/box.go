package testapp

import (
	"fmt"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// boxScript has a method for each thing that an actor can do.
const boxScript = `
def put(ctx, **members):
    for name, value in members.items():
        ctx.state[name] = value
    return len(members)

def say(ctx, value):
    ctx.publish(value)

def close(ctx):
    ctx.delete()

def refuse(ctx):
    reject("not today")

def crash(ctx):
    fail("broken")

def later(ctx):
    ctx.after("later", 3600, "put", {})

def tell(ctx, to, method):
    ctx.call("box/" + to, method, {})

def ask(ctx, to, method):
    ctx.call("box/" + to, method, {}, then = "_answered")

def _answered(ctx, result, error):
    ctx.state["error"] = error

def stall(ctx):
    ctx.defer()
`

// ApplyBox applies an app whose only actor, box, has some options and the script above.
func (c *Client) ApplyBox(app, options string) *appv1.ApplyAppResponse {
	c.T.Helper()
	res, err := c.ApplyApp(c.T.Context(), &appv1.ApplyAppRequest{Scripts: map[string]string{"box.star": boxScript},
		Source: fmt.Sprintf("{app: %s, actors: {box: {file: box.star, %s}}}", app, options), Confirm: true})
	c.check(err)
	c.App = app
	return res
}

// TryBox calls a method of a box.
func (c *Client) TryBox(key, method, args string) error {
	_, err := c.Actors.CallActor(c.T.Context(),
		&appv1.CallActorRequest{App: c.App, Actor: "box", Key: key, Method: method, Json: args})
	return err
}

// CallBox is [Client.TryBox] for a call that must succeed.
func (c *Client) CallBox(key, method, args string) {
	c.T.Helper()
	c.check(c.TryBox(key, method, args))
}
