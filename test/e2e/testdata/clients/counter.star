def add(ctx, n = 1):
    ctx.state["n"] += n
    if ctx.state["n"] < 0:
        reject("below zero")
    return ctx.state["n"]

def add_later(ctx, seconds):
    ctx.after("later", seconds, "_answer", {"caller": ctx.defer(), "n": add(ctx)})

def _answer(ctx, caller, n):
    ctx.answer(caller, n)

def key(ctx):
    return ctx.key
