def wait(ctx, seconds = None):
    ctx.state["waiting"].append(ctx.defer())
    if seconds:
        ctx.after("open", seconds, "open", {"value": "late"})

def open(ctx, value):
    for caller in ctx.state["waiting"]:
        ctx.answer(caller, value)
    ctx.state["waiting"] = []

def add(ctx, n = 1):
    ctx.state["n"] += n
    return ctx.state["n"]

def echo(ctx, value):
    return value

def divide(ctx, by):
    ctx.state["n"] = 100
    return 6 // by

def refuse(ctx):
    ctx.state["n"] = 100
    reject("closed today")

def later(ctx, seconds, method, args = {}):
    ctx.after(method, seconds, method, args)

def tell(ctx, to, method, args = {}):
    ctx.call(to, method, args)

def ask(ctx, to, method, args = {}):
    ctx.call(to, method, args, then = "_got")

def _got(ctx, result, error):
    ctx.state["got"] = "error" if error else result

def tick(ctx, seconds):
    ctx.state["n"] += 1
    ctx.after("tick", seconds, "tick", {"seconds": seconds})

def count_down(ctx, n):
    ctx.state["n"] += 1
    if n > 0:
        ctx.call("gate/" + ctx.key, "count_down", {"n": n - 1})

def say(ctx, times):
    for i in range(times):
        print("line", i)

def close(ctx):
    ctx.delete()
