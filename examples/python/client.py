"""Publish a payment, ask for an authorization and subscribe to the account's events."""

import os
import sys
import uuid

from connection import connect
from granary.account.v1.account_pb2 import Authorize, Charged, Decision
from granary.v1 import event_pb2, event_pb2_grpc, grain_pb2, stream_pb2, stream_pb2_grpc

TIMEOUT = 30  # seconds
KEY = str(uuid.uuid4())


def event(event_id, message):
    # The id makes a retry safe: the grain ignores a second event with the same source and id.
    return event_pb2.Event(
        grain=f"account/{KEY}",
        source="/example",
        id=event_id,
        type=message.DESCRIPTOR.name,
        protobuf=message.SerializeToString(),
    )


def check(result):
    # A call can succeed although its event was refused.
    if result.status.code:
        sys.exit(result.status.message)


target = sys.argv[1] if len(sys.argv) > 1 else os.getenv("GRANARY_TARGET", "127.0.0.1:7080").split(",")[0]
with connect(target) as channel:
    events = event_pb2_grpc.EventServiceStub(channel)

    charge = event("charge-1", Charged(transaction_id="t1", merchant="bakery", amount_cents=1250))
    result = events.Publish(event_pb2.PublishRequest(events=[charge]), timeout=TIMEOUT).results[0]
    check(result)
    print(f"published: seq {result.seq}")

    authorize = event("authorize-2", Authorize(transaction_id="t2", merchant="bakery", amount_cents=900))
    response = events.Ask(event_pb2.AskRequest(event=authorize), timeout=TIMEOUT)
    check(response.result)
    decision = Decision.FromString(response.reply.value)
    print(f"asked: {'approved' if decision.approved else 'declined'}, score {decision.score}")

    # To follow new events, drop until_live and the timeout. To resume, pass a batch's position instead of start.
    request = stream_pb2.SubscribeRequest(
        kind="account",
        key_prefix=KEY,
        types=["Charged"],
        start=stream_pb2.SUBSCRIBE_START_BEGINNING,
        format=grain_pb2.STATE_FORMAT_PROTOBUF,
        until_live=True,
    )
    for batch in stream_pb2_grpc.StreamServiceStub(channel).Subscribe(request, timeout=TIMEOUT):
        for item in batch.items:
            charged = Charged.FromString(item.record.payload_protobuf)
            print(f"received: seq {item.record.seq}, {charged.amount_cents} cents")
