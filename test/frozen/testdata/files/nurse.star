def on_stay(ctx, event, decision):
    ctx.state["stays"] += 1
    ctx.publish({"email": event["email"]})
