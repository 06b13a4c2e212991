def checkout(ctx, item, units, card, cents):
    if not item or type(units) != "int" or type(cents) != "int" or units < 1 or cents < 1:
        reject("an item is required, and units and cents must be positive integers")
    if ctx.state["status"] == "new":  # a repeat does nothing
        payment = {"id": "order/%s/charge" % ctx.key, "card": card, "cents": cents}
        ctx.state.update(status = "pending", stock = "stock/%s" % item, units = units, payment = payment)
        ctx.call(ctx.state["stock"], "_change", {"units": -units}, then = "_reserved")

def _reserved(ctx, result, error):
    if error:  # there is nothing to release
        return ctx.state.update(status = "undone", reason = error)
    ctx.send("payment", ctx.state["payment"], then = "_decided")

def _decided(ctx, result, error):
    if error or result["outcome"] != "approve":
        return _undo(ctx, error or "declined by the rule " + result["rule"])
    ctx.http("charge", ctx.state["payment"]["id"], ctx.state["payment"], then = "_charged")

def _charged(ctx, result, error):
    if result and result["status"] == 402:  # only this says that the bank has not charged
        return _undo(ctx, "refused by the bank")
    if error or result["status"] // 100 != 2:
        return ctx.http("void", "order/%s/void" % ctx.key, {"charge": ctx.state["payment"]["id"]}, then = "_voided")
    ctx.state["status"] = "completed"

def _voided(ctx, result, error):
    if error or result["status"] // 100 != 2:  # the charge may still stand, so void it again in a minute
        return ctx.after("void", 60, "_charged", {"result": None, "error": "the outcome is still unknown"})
    _undo(ctx, "voided after an unknown outcome")

def _undo(ctx, reason):
    ctx.state.update(status = "undone", reason = reason)
    ctx.call(ctx.state["stock"], "_change", {"units": ctx.state["units"]})
