import { button, expect, expectPresentable, panel, analystTest as test } from './fixtures';
import { markup } from './seed';

const source = `app: untrained
events: {payment: {fields: {id: string, card: string, cents: {type: int, required: false}}, id: id}}
entities: {card: {key: card, features: {tries: {count: payment}}}}
labels: {fraud: {of: payment}}
models: {own: {learn: fraud}}
decide:
  payment:
    rules:
      - {name: risky, when: own > 0.5, then: decline}
      - {name: large, when: cents > 900, then: decline}
`;

test('a rule that waits for a training has not failed', async ({ page, secured, signIn }) => {
  const rule = (title: string, name: string) => panel(page, title).getByRole('row').filter({ hasText: name });
  const failures = (name: string) => rule('Rules of payment', name).locator('[data-label=Failed]');
  const events = [{ id: 'a', cents: 1 }, { id: 'b' }].map((event) => JSON.stringify({ ...event, card: markup }));
  await secured.client.call('app.v1.AppService/ApplyApp', { source });
  await secured.client.call('app.v1.AppService/SendEvents', { app: 'untrained', event: 'payment', events });
  await signIn('analyst:app/untrained');

  await page.goto('app?name=untrained');
  await expect(rule('Rules of payment', 'risky')).toContainText('Skipped on 2 before its model was trained');
  await expect(failures('risky')).toHaveText('0');
  await expect(failures('large')).toHaveText('1');
  await expectPresentable(page, 'untrained');

  await page.goto('app?name=untrained&tab=edit');
  await button(page, 'Run backtest').click();
  await expect(rule('Backtest', 'risky')).toContainText('skipped on 2 before its model was trained');
  await expect(rule('Backtest', 'risky')).not.toContainText('failed');
  await expect(rule('Backtest', 'large')).toContainText('failed on 1');
  await expectPresentable(page, 'untrained-backtest');
});
