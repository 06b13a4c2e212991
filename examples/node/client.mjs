// Publish a payment, ask for an authorization and subscribe to the account's events.
import { randomUUID } from "node:crypto";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { credentialsFromEnv } from "./credentials.mjs";

const files = ["granary/v1/event.proto", "granary/v1/stream.proto", "granary/account/v1/account.proto"];
const { granary } = grpc.loadPackageDefinition(
  loadSync(files, { includeDirs: ["proto"], longs: String, defaults: true }),
);
const account = granary.account.v1;

const target = process.argv[2] ?? process.env.GRANARY_TARGET?.split(",")[0] ?? "127.0.0.1:7080";
const credentials = credentialsFromEnv();
const events = new granary.v1.EventService(target, credentials);
const streams = new granary.v1.StreamService(target, credentials);
const publish = promisify(events.publish).bind(events);
const ask = promisify(events.ask).bind(events);
const deadline = Date.now() + 30_000;
const key = randomUUID();

// The id makes a retry safe: the grain ignores a second event with the same source and id.
function event(id, type, fields) {
  return { grain: `account/${key}`, source: "/example", id, type, protobuf: account[type].serialize(fields) };
}

// A call can succeed although its event was refused.
function check(result) {
  if (result.status?.code) throw new Error(result.status.message);
}

const charge = event("charge-1", "Charged", { transactionId: "t1", merchant: "bakery", amountCents: 1250 });
const { results } = await publish({ events: [charge] }, { deadline });
check(results[0]);
console.log(`published: seq ${results[0].seq}`);

const authorize = event("authorize-2", "Authorize", { transactionId: "t2", merchant: "bakery", amountCents: 900 });
const { result, reply } = await ask({ event: authorize }, { deadline });
check(result);
const decision = account.Decision.deserialize(reply.value);
console.log(`asked: ${decision.approved ? "approved" : "declined"}, score ${decision.score}`);

// To follow new events, drop untilLive and the deadline. To resume, pass a batch's position instead of start.
const request = {
  kind: "account",
  keyPrefix: key,
  types: ["Charged"],
  start: "SUBSCRIBE_START_BEGINNING",
  format: "STATE_FORMAT_PROTOBUF",
  untilLive: true,
};
for await (const batch of streams.subscribe(request, { deadline })) {
  for (const { record } of batch.items) {
    const charged = account.Charged.deserialize(record.payloadProtobuf);
    console.log(`received: seq ${record.seq}, ${charged.amountCents} cents`);
  }
}

events.close();
streams.close();
