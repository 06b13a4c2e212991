def deposit(ctx, cents):
    ctx.state["balance"] += cents
    ctx.publish(cents)
    return ctx.state["balance"]

def deposit_later(ctx, cents):
    ctx.after("later", 2 * 3600, "deposit", {"cents": cents})

def forward(ctx, to, cents):
    ctx.call("wallet/" + to, "deposit", {"cents": cents}, then = "_done", keep = {"caller": ctx.defer()})

def _done(ctx, result, error, caller):
    ctx.answer(caller, result)

def on_sale(ctx, event, decision):
    ctx.state["balance"] -= event["cents"]
    ctx.send("receipt", {"id": event["id"], "user": ctx.key})
