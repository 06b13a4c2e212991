def keep(ctx, patient):
    ctx.state["patient"] = patient
