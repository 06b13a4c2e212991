# The methods of a wallet, in Starlark. Amounts are in cents. Clients cannot call a function that starts with _.
# A call takes effect entirely or not at all: reject() and errors undo everything that it has done.

def deposit(ctx, cents):
    """Adds money, and returns the new balance."""
    _require_positive(cents)
    ctx.state["balance"] += cents
    return ctx.state["balance"]

def hold(ctx, id, cents, seconds = 600):
    """Sets money aside until it is released or the time is up."""
    holds = ctx.state["holds"]
    if id in holds:
        reject("this hold exists")
    _withdraw(ctx, cents)
    holds[id] = cents
    ctx.after(id, seconds, "release", {"id": id})  # a durable timer, named after the hold

def release(ctx, id):
    """Returns the money of a hold to the balance. An unknown hold changes nothing."""
    cents = ctx.state["holds"].pop(id, 0)
    ctx.state["balance"] += cents
    ctx.cancel(id)

def transfer(ctx, to, cents):
    """Pays another wallet. The caller gets its result once that wallet has the money."""
    _withdraw(ctx, cents)
    pending = {"cents": cents, "caller": ctx.defer()}
    ctx.call("wallet/" + to, "deposit", {"cents": cents}, then = "_finish_transfer", keep = pending)

def _finish_transfer(ctx, result, error, cents, caller):
    if error:  # the deposit did not happen, so the sender gets the money back
        ctx.state["balance"] += cents
    ctx.answer(caller, {"ok": not error})

def _withdraw(ctx, cents):
    _require_positive(cents)
    if cents > ctx.state["balance"]:
        reject("insufficient funds")
    ctx.state["balance"] -= cents

def _require_positive(cents):
    if type(cents) != "int" or cents < 1:
        reject("the amount must be a positive integer")
