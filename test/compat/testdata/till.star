def on_sale(ctx, event, decision):
    ctx.http("bank", event["id"], {}, then = "_charged", keep = {"id": event["id"]})

def _charged(ctx, result, error, id):
    if error:
        fail(error)
    ctx.send("receipt", {"id": id, "user": ctx.key})

def on_receipt(ctx, event, decision):
    ctx.state["receipts"] += 1
    ctx.after(event["id"], 2, "_file", {})

def _file(ctx):
    ctx.state["filed"] += 1

def forward(ctx, to):
    ctx.call("clerk/" + to, "deposit", {}, then = "_deposited", keep = {"caller": ctx.defer()})

def deposit(ctx):
    ctx.state["balance"] += 1
    return ctx.state["balance"]

def _deposited(ctx, result, error, caller):
    ctx.answer(caller, result)
