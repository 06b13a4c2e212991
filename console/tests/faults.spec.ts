import { expect, expectPresentable, panel, test, url } from './fixtures';

const source = `
app: nested
events:
  payment:
    store: all
    fields:
      card: {type: string, from: card.number, required: true}
      device: {type: string, from: [client.device, 'device\\.id']}
      cents: int
      note: string
entities:
  card: {key: card, features: {tries: {count: payment}, note: {last: payment.note}}}
  device: {key: device, features: {tries: {count: payment}}}
models: {own: {learn: fraud}}
labels: {fraud: {of: payment}}
decide:
  payment:
    stops: [decline]
    holdout: 0.02
    rules: [{name: large, when: cents > 1000, then: decline}]`;

test('nested fields, stops and a renamed member are shown', async ({ page, demo }) => {
  await demo.client.call('app.v1.AppService/ApplyApp', { source });
  const send = (n: number, event: object) =>
    demo.client.call('app.v1.AppService/SendEvents', {
      app: 'nested',
      event: 'payment',
      events: Array(n).fill(JSON.stringify(event)),
      waitAll: true,
    });
  await send(1, { card: { number: 'ada' }, 'device.id': ' phone ', cents: 5, note: 'x'.repeat(300) });
  await send(1, { card: { number: 'ada' }, device: 'unread', cents: 5000 });
  await send(200, { card: { number: 'bob' }, client: { device: 'laptop' }, cents: 5 });

  await page.goto(url('entity', { app: 'nested', entity: 'card', key: 'ada' }));
  await expect(page.getByRole('link', { name: 'phone' })).toHaveAttribute('href', /entity=device&key=phone$/);
  await expect(page.getByRole('row').filter({ hasText: 'unread' })).toContainText('stopped');
  await expect(page.getByRole('link', { name: 'unread' })).toHaveCount(0);
  await expect(page.getByText('cut', { exact: true })).toBeVisible();

  await page.goto(url('review', { source: 'app/nested' }));
  await page.getByRole('link', { name: 'ada', exact: true }).click();
  await expect(panel(page, 'Decision')).toContainText('The event did not take place');
  await expect(panel(page, 'Features at the decision')).toContainText('(cut)');

  await page.goto(url('app', { name: 'nested' }));
  const missing = (field: string) => panel(page, 'Recent faults').getByRole('row', { name: `Field ${field} is` });
  await expect(panel(page, 'Outcomes of payment')).toContainText('1 stopped');
  await expect(missing('note')).toContainText('201', { timeout: 30_000 });
  await send(50, { card: { number: 'bob' }, client: { deviceId: 'laptop' }, cents: 5 });
  await expect(missing('device')).toContainText(/raised\s*payment\s*50\s*100%/, { timeout: 30_000 });
  await expect(missing('note')).not.toContainText('raised');
  await expectPresentable(page, 'app-faults');

  await page.goto(url('app', { name: 'nested', tab: 'edit' }));
  const editor = page.getByRole('textbox', { name: 'File in YAML' });
  await expect(editor).toHaveValue(/holdout/);
  await editor.fill(source.replace('client.device', 'client.deviceId').replace('0.02', '0.05'));
  await expect(page.getByRole('button', { name: 'Apply…' })).toBeEnabled();
  await page.close(); // it would go on reading the app
  await demo.client.call('app.v1.AppService/DeleteApp', { app: 'nested' });
});
