def on_sale(ctx, event, decision):
    if ctx.state["unswept"] + ctx.state["swept"] == 0:
        ctx.every("sweep", 3, "_sweep")
    ctx.state["unswept"] += 1
    ctx.http("bank", event["id"], {"user": ctx.key}, method = "PUT", path = ["charges", event["id"]],
             query = {"capture": "now"}, headers = {"Bank-Version": "2"}, form = True, then = "_charged")

def _sweep(ctx):
    ctx.state["swept"] += ctx.state["unswept"]
    ctx.state["unswept"] = 0

def _charged(ctx, result, error):
    if error:
        fail(error)
    ctx.send("receipt", {"id": result["headers"]["charge"], "user": ctx.key})

def on_receipt(ctx, event, decision):
    ctx.state["receipts"] += 1
    ctx.after(event["id"], 2, "_file", {})

def _file(ctx):
    ctx.state["filed"] += 1

def forward(ctx, to):
    ctx.call("clerk/" + to, "deposit", {}, then = "_deposited", keep = {"caller": ctx.defer()}, timeout = 600)

def deposit(ctx):
    ctx.state["balance"] += 1
    return ctx.state["balance"]

def _deposited(ctx, result, error, caller):
    ctx.answer(caller, result)
