import { expect, expectPresentable, panel, test, url } from './fixtures';

const source = `
app: fed
events:
  order: {fields: {user: string}}
  payment: {fields: {user: string}}
  unpaid: {after: order, wait: 30m, per: user, unless: payment}
entities:
  user:
    key: user
    features:
      visit: {count: order, over: 1d, session: 30m}
      open: {count: order, over: 7d, since: payment}
      idle: {since_last: order, ahead: 0s}`;

test('feeds, timers and sessions are shown', async ({ page, demo: { client } }) => {
  const subscriptions = (method: string, request: object) =>
    client.call(`messaging.v1.SubscriptionService/${method}`, request);
  await client.call('app.v1.AppService/ApplyApp', { source });
  await client.call('app.v1.AppService/SendEvents', { app: 'fed', event: 'order', events: ['{"user":"ada"}'] });
  await client.call('messaging.v1.TopicService/CreateTopic', { topic: { name: 'fed' } });
  for (const type of ['order', 'payment']) {
    const subscription = { name: `fed-${type}`, stream: 'fed', kind: { app: 'fed', type } };
    await subscriptions('CreateSubscription', { subscription, paused: type === 'payment' });
  }

  await page.goto(url('app', { name: 'fed' }));
  const feed = (name: string) => panel(page, 'Subscriptions').getByRole('row', { name });
  await expect(feed('fed-order')).toContainText('current');
  await expect(feed('fed-payment')).toContainText('paused');
  await expect(panel(page, 'Timers')).toContainText('0 due');
  await expectPresentable(page, 'app-progress');

  await page.goto(url('entity', { app: 'fed', entity: 'user', key: 'ada' }));
  for (const text of ['over 1d since the last gap of 30m', 'over 7d since the last payment', 'looking 0s ahead'])
    await expect(page.getByText(text).first()).toBeVisible();

  await page.close(); // it would go on reading the app
  for (const type of ['order', 'payment']) await subscriptions('DeleteSubscription', { subscription: `fed-${type}` });
  for (const topic of ['fed', 'fed-order.dead', 'fed-payment.dead'])
    await client.call('messaging.v1.TopicService/DeleteTopic', { topic });
  await client.call('app.v1.AppService/DeleteApp', { app: 'fed' });
});
