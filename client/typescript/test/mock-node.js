// A scripted node on loopback.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { Client } from '../dist/index.js';

export const drop = Symbol('drop');
export const hang = Symbol('hang');

export function refusal(code, reason, retryDelay) {
  const details = [{ debug: { reason, metadata: { shard: '1' } } }, { debug: { retryDelay } }];
  return [503, { code, message: 'refused', details }];
}

/** Starts a node that gives the replies in order, and repeats the last. A reply may be a function of the call. */
export async function startNode(t, ...replies) {
  const calls = [];
  const server = createServer(async (request, response) => {
    const raw = await text(request);
    const { url, headers, socket } = request;
    const call = { method: url.split('/').pop(), headers, raw, body: raw && JSON.parse(raw), peer: socket.remotePort };
    calls.push(call);
    let reply = replies.length > 1 ? replies.shift() : replies[0];
    if (typeof reply === 'function') reply = await reply(call);
    if (reply === drop) socket.destroy();
    if (reply === drop || reply === hang) return;
    const [status, content, extra] = Array.isArray(reply) ? reply : [200, reply];
    response.writeHead(status, extra).end(typeof content === 'string' ? content : JSON.stringify(content));
  });
  server.keepAliveTimeout = 0;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return { target: `127.0.0.1:${server.address().port}`, calls };
}

export function clientOf(...nodes) {
  return new Client({ targets: nodes.map((node) => node.target), credentials: {}, timeoutMs: 120_000 });
}

/** Returns the error of a call that must fail. */
export function failure(promise) {
  return promise.then(
    () => Promise.reject(new Error('the call succeeded')),
    (error) => error,
  );
}
