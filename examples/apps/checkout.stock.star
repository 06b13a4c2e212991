def on_delivery(ctx, event, decision):
    _change(ctx, event["units"])

def _change(ctx, units):
    ctx.state["units"] += units
    if ctx.state["units"] < 0:
        reject("out of stock")
