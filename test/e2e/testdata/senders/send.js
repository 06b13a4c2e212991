// Usage: node send.js ADDRESS ROUND. Each round adds the same amounts under new ids. The secrets and the API key are
// files in the current directory.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import adyen from '@adyen/api-library';
import { Analytics } from '@segment/analytics-node';
import '@shopify/shopify-api/adapters/node';
import { createSHA256HMAC } from '@shopify/shopify-api/runtime';
import { Webhook } from 'standardwebhooks';
import Stripe from 'stripe';

const [address, round] = process.argv.slice(2);
assert.match(address, /^127\.0\.0\.1:\d+$/);
const host = `https://${address}`;
const secret = (name) => readFileSync(`${name}.secret`, 'utf8').trim();
const other = 'ab'.repeat(32); // fits every scheme
const now = () => Math.floor(Date.now() / 1000);

async function expect(source, headers, body, status, part = '') {
  const response = await fetch(`${host}/apps/shop/sources/${source}`, { method: 'POST', headers, body });
  const text = await response.text();
  assert.ok(response.status === status && text.includes(part), `${source}: ${response.status} ${text}`);
}

async function stripe() {
  const object = { id: `ch_${round}`, customer: 'stripe', amount: 100, description: 'Crème brûlée' };
  const send = (members, options, ...want) => {
    const event = { id: `evt_${round}`, type: 'charge.succeeded', pending_webhooks: 2, data: { object }, ...members };
    const payload = JSON.stringify(event, null, 2);
    const header = Stripe.webhooks.generateTestHeaderString({ payload, secret: secret('stripe'), ...options });
    return expect('stripe', { 'Stripe-Signature': header }, payload, ...want);
  };
  await send({}, { secret: other }, 401);
  await send({}, { timestamp: now() - 400 }, 401);
  await send({}, {}, 200, '"accepted":1');
  await send({ pending_webhooks: 1 }, {}, 200, '"duplicates":1');
  await send({ type: 'payout.paid' }, {}, 200, '"ignored":1');
}

async function adyenItems() {
  const item = (eventCode, n, key = secret('adyen')) => {
    const fields = {
      pspReference: `${round}${n}`,
      merchantAccountCode: 'Shop:EU',
      merchantReference: 'adyen',
      amount: { value: 100, currency: 'EUR' },
      eventCode,
      success: 'true',
      eventDate: new Date().toISOString(),
    };
    const hmacSignature = new adyen.hmacValidator().calculateHmac(fields, key);
    return { NotificationRequestItem: { ...fields, additionalData: { hmacSignature } } };
  };
  const send = (notificationItems, ...want) =>
    expect('adyen', {}, JSON.stringify({ live: 'false', notificationItems }), ...want);
  await send([item('AUTHORISATION', 3), item('AUTHORISATION', 4, other)], 401);
  await send([item('AUTHORISATION', 1), item('REPORT_AVAILABLE', 5), item('AUTHORISATION', 2)], 200, '[accepted]');
  await send([item('AUTHORISATION', 2)], 200, '[accepted]');
}

async function adyenPlatform() {
  const data = { id: round, user: 'platform', cents: 100 };
  const body = JSON.stringify({ type: 'balancePlatform.transfer.created', data });
  const signed = (key) => ({ HmacSignature: new adyen.hmacValidator().calculateHmac(body, key) });
  await expect('platform', signed(other), body, 401);
  await expect('platform', signed(secret('platform')), body, 200, '[accepted]');
}

async function shopify() {
  const line_items = Array.from({ length: 80 }, (_, i) => ({ sku: `s${i}`, tax_lines: 'x'.repeat(1500) }));
  const body = JSON.stringify({ id: round, email: 'shopify', line_items });
  const send = async (topic, id, key, ...want) => {
    const hmac = await createSHA256HMAC(key, body);
    const headers = { 'X-Shopify-Topic': topic, 'X-Shopify-Event-Id': id, 'X-Shopify-Hmac-Sha256': hmac };
    await expect('shopify', headers, body, ...want);
  };
  await send('orders/create', 'a', other, 401);
  await send('orders/create', 'a', secret('shopify'), 200, '"accepted":1');
  await send('orders/create', 'a replay', secret('shopify'), 200, '"duplicates":1');
  await send('orders/updated', 'b', secret('shopify'), 200, '"ignored":1');
}

async function standard() {
  const body = JSON.stringify({ type: 'invoice.paid', data: { id: round, user: 'standard', cents: 100 } });
  const send = (keys, seconds, ...want) => {
    const signatures = keys.map((key) => new Webhook(key).sign('msg_1', new Date(seconds * 1000), body));
    const headers = { 'webhook-id': 'msg_1', 'webhook-timestamp': seconds, 'webhook-signature': signatures.join(' ') };
    return expect('standard', headers, body, ...want);
  };
  await send([other], now(), 401);
  await send([secret('standard')], now() + 400, 401);
  await send([other, secret('standard')], now(), 200, '"accepted":1');
}

async function segment() {
  const send = async (writeKey) => {
    const analytics = new Analytics({ writeKey, host, path: '/apps/shop/sources/site', maxRetries: 0 });
    const errors = [];
    analytics.on('error', (error) => errors.push(error));
    analytics.identify({ userId: 'segment' });
    for (const n of [1, 2, 2]) {
      analytics.track({ userId: 'segment', event: 'Product Viewed', messageId: `${round}-${n}` });
    }
    analytics.track({ userId: 'segment', event: 'Cart Viewed' });
    await analytics.closeAndFlush();
    return errors;
  };
  assert.notDeepEqual(await send('no key'), []);
  assert.deepEqual(await send(secret('site')), []);
}

await Promise.all([stripe(), adyenItems(), adyenPlatform(), shopify(), standard(), segment()]);
