"""Reads a JSON array of calls from each line, and prints their replies and CPU time. See matrix_callers.go."""

import json
import sys
import time

import granary

client = granary.Client()


def consume(subscription, count):
    texts = []
    for batch in client.consume_batches(subscription, max_messages=count):
        texts += [message.data for message in batch]
        if not batch.ack():
            raise RuntimeError("the lease was lost")
        if len(texts) >= count:
            return texts


verbs = {
    "decide": lambda app, event, data: client.app(app).decide(event, data),
    "send": lambda app, event, data: client.app(app).send(event, data, decisions=True),
    "features": lambda app, entity, key: client.app(app).features(entity, key),
    "label": lambda app, name, id: client.app(app).label(name, id),
    "list": lambda app, name, key: client.app(app).edit_list(name, add=[key]),
    "rank": lambda app, event, data: client.app(app).rank(event, data),
    "call": lambda app, actor, key, method, args: client.app(app).actor(actor, key).call(method, args),
    "ask": lambda grain, type, data: client.ask(granary.Event(grain, type, data)),
    "query": client.query,
    "sql": lambda text: client.sql(text).rows,
    "publish": lambda topic, texts: client.publish_messages(topic, [granary.TopicMessage(t, key=t) for t in texts]),
    "consume": consume,
}

for line in sys.stdin:
    calls = json.loads(line)
    start = time.process_time()
    replies = [verbs[verb](*args) for verb, *args in calls]
    seconds = time.process_time() - start
    print(json.dumps({"seconds": seconds, "replies": [repr(reply) for reply in replies]}), flush=True)
