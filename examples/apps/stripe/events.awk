# Prints synthetic events in Stripe's format, one on each line, for the hour before the Unix time now.
function event(type, object) {
	printf "{\"id\":\"evt_%d\",\"type\":\"%s\",\"created\":%d,\"livemode\":%s,\"data\":{\"object\":{%s}}}\n",
		++events, type, at, testing ? "false" : "true", object
	at += 300
}
function charge(id, customer, card, cents, captured) {
	return sprintf("\"id\":\"%s\",\"created\":%d,\"customer\":\"%s\",\"amount\":%d,\"currency\":\"eur\",\"captured\":%s," \
		"\"payment_intent\":\"pi_%s\",\"payment_method_details\":{\"card\":{\"fingerprint\":\"%s\"}},\"amount_refunded\":",
		id, at, customer, cents, captured, id, card)
}
function dispute(id, of, reason, cents) {
	event("charge.dispute.created", sprintf("\"id\":\"%s\",\"created\":%d,\"charge\":\"%s\",\"reason\":\"%s\",\"amount\":%d," \
		"\"status\":\"needs_response\"", id, at, of, reason, cents))
}
BEGIN {
	at = now - 3600
	event("charge.failed", charge("ch_1", "cus_ada", "card_a", 4000, "false") 0)
	paid = charge("ch_2", "cus_ada", "card_a", 4000, "true")
	event("charge.succeeded", paid 0)
	event("charge.refunded", paid 300)
	event("charge.refunded", paid 500)
	event("payout.paid", "\"id\":\"po_1\",\"amount\":3500")
	event("charge.succeeded", charge("ch_3", "cus_bob", "card_b", 9900, "true") 0)
	dispute("dp_1", "ch_3", "fraudulent", 9900)
	event("charge.succeeded", charge("ch_4", "cus_eve", "card_b", 25000, "true") 0)
	testing = 1
	event("charge.succeeded", charge("ch_5", "cus_ada", "card_a", 100, "true") 0)
}
