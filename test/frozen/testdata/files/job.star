def _migrate(ctx):
    ctx.state["migrations"] += 1

def every(ctx, schedule, runs = 0):
    ctx.every("run", schedule, "_run", {"runs": runs})

def cron(ctx, schedule, zone):
    ctx.every("run", schedule, "_run", {"runs": 0}, zone = zone)

def _run(ctx, runs):
    ctx.state["runs"] += 1
    if ctx.state["runs"] == runs:
        ctx.cancel("run")

def wait(ctx, method, seconds):
    ctx.call("job/" + method, method, {}, then = "_ended", timeout = seconds)

def silent(ctx):
    ctx.defer()

def broken(ctx):
    return ctx.state["missing"]

def _ended(ctx, result, error):
    ctx.state["errors"] += 1 if error else 0
