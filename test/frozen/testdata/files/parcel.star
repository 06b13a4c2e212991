def ship(ctx):
    ctx.http("carrier", ctx.key, {"box": {"grams": 500}}, method = "PUT", path = ["parcels", 7], query = {"fast": True},
             headers = {"Carrier-Version": "2"}, form = True, then = "_shipped", keep = {"count": 1})

def cancel(ctx):
    ctx.cancel_request("carrier", ctx.key)

def _shipped(ctx, result, error, count):
    if error:
        ctx.state["errors"] += count
    else:
        ctx.state["results"] += count
        ctx.state["echo"] = result["body"]
