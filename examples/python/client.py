"""Decide on payments, report one as fraud, and read the card's features."""

import uuid

import granary

client = granary.Client()
app = client.app("cards")
card = str(uuid.uuid4())

app.send("payment", [{"card": card, "shop": "bakery", "cents": 100}] * 10)
decision = app.decide("payment", {"card": card, "shop": "games", "cents": 49900})
print(f"{decision.outcome} by the rule {decision.rule}")

app.label("fraud", decision.id)
print(f"{app.features('card', card)['tries_10m']} tries in 10 minutes")

for shop, cents in client.sql("SELECT shop, sum(cents) FROM cards_payment WHERE card = ? GROUP BY 1", [card]):
    print(f"{shop}: {cents} cents")
