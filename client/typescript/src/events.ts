// Publishing events to grains, and messages to topics.
import { join, write } from './batch.js';
import { GranaryError } from './errors.js';
import { parseInteger, stringify, stringifyProto, type JsonObject } from './json.js';
import { fromStatus, isRetryable, type Status } from './status.js';
import type { Call, Send } from './transport.js';

/** An event for a grain. */
export interface Event {
  /** "KIND/KEY". */
  grain: string;
  /** The name of a protobuf message that the kind handles. */
  type: string;
  /** The fields of that message. */
  data?: object;
  /** The event counts once by this id. By default it is generated. */
  id?: string;
  source?: string;
  time?: Date;
  headers?: Record<string, string>;
}

/** An applied event. */
export interface Result {
  seq: number | bigint;
  position: string;
  /** True if an earlier call, or an earlier attempt of this one, stored the event. */
  duplicate: boolean;
}

/** A message for a topic. Messages with the same key keep their order. */
export interface TopicMessage {
  /** Text is sent as UTF-8, and another object as JSON. */
  data?: Uint8Array | string | object;
  key?: string;
  id?: string;
  headers?: Record<string, string>;
  deliverTime?: Date;
  tombstone?: boolean;
}

interface PublishResponse {
  results: { status?: Status; seq?: string; position?: string; duplicate?: boolean }[];
}

function encodeEvent({ data = {}, id, ...rest }: Event, defaultId: string): string {
  return stringifyProto({ ...rest, json: data, id: id || defaultId });
}

/**
 * Publishes in batches. A retry has only the events that have no final outcome.
 * @internal
 */
export async function publish(call: Call, events: Iterable<Event>, key: string): Promise<Result[]> {
  const items = Array.from(events, (event, i) => encodeEvent(event, `${key}/${i}`));
  const results: Result[] = [];
  await write(items, key, async (batch, outcomes) => {
    // A hedge runs beside the first attempt, so each of them may find outcomes that the other has recorded.
    const attempt = async (send: Send) => {
      const pending = batch.filter((i) => !outcomes.has(i));
      if (!pending.length) return;
      const body = `{"events":${join(items, pending)}}`;
      const response = await send<PublishResponse>({ path: '/granary.v1.EventService/Publish', body });
      let temporary: GranaryError | undefined;
      for (const [n, i] of pending.entries()) {
        const { status, seq = '0', position = '', duplicate = false } = response.results[n]!;
        const error = status?.code ? fromStatus(status) : null;
        if (error && outcomes.has(i)) continue;
        if (!error) results[i] = { seq: parseInteger(seq), position, duplicate };
        if (!error || !isRetryable(error)) outcomes.set(i, error);
        else if (!temporary || (error.retryAfterMs ?? 0) > (temporary.retryAfterMs ?? 0)) temporary = error;
      }
      if (temporary) throw temporary;
      const refusal = batch.map((i) => outcomes.get(i)).find(Boolean);
      if (refusal) throw refusal; // so that a hedge does not win with it
    };
    try {
      await call.retry(attempt);
    } catch (error) {
      if (!(error instanceof GranaryError) || batch.some((i) => !outcomes.has(i))) throw error;
    }
  });
  return results;
}

/** @internal */
export async function ask(call: Call, event: Event, key: string): Promise<JsonObject | undefined> {
  // The client's deadline ends the wait, so the node gets its longest one.
  const body = `{"event":${encodeEvent(event, `${key}/0`)},"wait":"300s","format":"STATE_FORMAT_JSON"}`;
  try {
    return (await call.send<{ json?: JsonObject }>({ path: '/granary.v1.EventService/Ask', body })).json;
  } catch (error) {
    if (error instanceof GranaryError) error.idempotencyKey = key;
    throw error;
  }
}

/** @internal */
export async function publishMessages(call: Call, topic: string, messages: Iterable<TopicMessage>, key: string) {
  const items = Array.from(messages, ({ data = '', ...rest }) => {
    const bytes = data instanceof Uint8Array ? data : Buffer.from(typeof data === 'string' ? data : stringify(data));
    return stringifyProto({ ...rest, data: bytes });
  });
  await write(items, key, async (batch, outcomes) => {
    const batchId = `${key}/${batch[0]}`;
    const body = `{"topic":${stringify(topic)},"batchId":${stringify(batchId)},"messages":${join(items, batch)}}`;
    await call.send({ path: '/granary.messaging.v1.TopicService/Publish', body });
    for (const i of batch) outcomes.set(i, null);
  });
}
