"""Write until the file `stop` exists, print a line for each round, and check that everything counted once."""

import dataclasses
import sys
from datetime import datetime, timezone
from pathlib import Path

import granary

LARGE = 2**53 + 1
name = sys.argv[1]
client = granary.Client(timeout=120, max_attempts=1000)  # an election can be slow on a loaded machine
app, grain, topic = client.app("tally"), f"probe/{name}", name
counter = app.actor("counter", name)
rounds, acknowledged = 0, set()

client.publish_messages(topic, [granary.TopicMessage({"round": 0, "n": LARGE})])
for message in client.consume(name):
    number = message.json()["round"]
    assert message.json()["n"] == LARGE and number not in acknowledged, message
    if message.ack():
        acknowledged.add(number)
    if number < rounds:
        continue
    if Path("stop").exists():
        break
    client.publish_many([granary.Event(grain, "Measured", {"amount": 1})] * 5)
    assert client.ask(granary.Event(grain, "Question", {"value": LARGE}))["value"] == str(LARGE)
    app.send("hit", [{"user": f"{name}{i}", "site": name, "n": i} for i in range(5)])
    now = datetime.now(timezone.utc)
    decision = app.decide("hit", {"user": name, "site": name, "n": LARGE, "at": now}, wait_all=True)
    assert (decision.rule, decision.features["user.hits"]) == ("large", rounds), decision
    rounds += 1
    assert counter.call("add") == rounds
    client.publish_messages(topic, [granary.TopicMessage({"round": rounds, "n": LARGE})])
    print(rounds, flush=True)

state = client.get(grain)
assert (state["measured"], state["questions"]) == (str(5 * rounds), str(rounds)), state
app.send("hit", [{"user": f"{name}{i}", "site": name} for i in range(5)], wait_all=True)
assert app.features("site", name) == {"hits": 6 * rounds + 5, "largest": LARGE}
table = client.sql(
    "SELECT count(*), max(n), max(at) = :at FROM tally_hit WHERE user = :user", {"user": name, "at": now}
)
assert table.rows == [(rounds, LARGE, 1)], table
assert client.sql(f"SELECT count(*) FROM {topic}").rows == [(rounds + 1,)]
assert len(client.sql("SELECT zeroblob(1000) FROM generate_series(1, 5000)")) == 5000  # more than one response holds

app.label("bad", decision.id)
explanation = app.explain("hit", decision.id)
assert (explanation.decision, explanation.data["n"]) == (decision, LARGE), explanation
for message in client.consume(f"{name}_decisions"):
    message.ack()
    if message.decision().id == decision.id:
        assert message.decision() == dataclasses.replace(decision, features={}, features_unavailable=True), message
        break
for message in client.consume(f"{name}_labels"):
    message.ack()
    if message.json()["id"] == decision.id:
        assert (message.json()["label"], message.json()["value"]) == ("bad", True), message
        break
assert decision.lookups and decision.shadow and decision.points, decision
client.publish(granary.Event(f"account/{name}", "Charged", {"transactionId": "t", "merchant": "m", "amountCents": 5}))
assert client.query(f"account/{name}", "Profile")["count"] == "1"

for key in ("a/../b//", "..", "Zoë 100%?#"):
    assert app.actor("counter", key).call("key") == key
before = datetime.now(timezone.utc)
for _ in range(2):
    assert counter.call("add", {"n": 10**30}, idempotency_key="once") == 10**30 + rounds
for n, code, reason, text in (
    (-(10**31), "FAILED_PRECONDITION", "REJECTED", "below zero"),
    ("text", "INTERNAL", "SCRIPT_FAILED", "counter.star:2"),
):
    try:
        counter.call("add", {"n": n})
        sys.exit(f"{n} was added")
    except granary.GranaryError as error:
        assert (error.code, error.reason) == (code, reason) and text in error.message, error
assert counter.call("add_later", {"seconds": 11}) == 10**30 + rounds + 1  # longer than a node waits
assert (counter.state(at=before), counter.state()) == ({"n": rounds}, {"n": 10**30 + rounds + 1})

for credentials, reason in (
    ({"tls": True}, "TLS_HANDSHAKE_FAILED"),
    ({"ca_file": "certs/ca.crt"}, "CREDENTIAL_MISSING"),
):
    try:
        granary.Client(credentials=granary.Credentials(**credentials)).get(grain)
        sys.exit(f"{credentials} was accepted")
    except granary.Unauthenticated as error:
        assert error.reason == reason, error
