import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { appFile } from './seed-app';

test('a held model says so, and counts all scored events', async ({ page, secured, signIn }) => {
  const name = 'held';
  await secured.client.call('app.v1.AppService/ApplyApp', { source: appFile(name) });
  const trainings = [6, 7, 12].map((n) => ({ number: n, trainTime: `20${10 + n}-06-15T12:00:00Z`, held: n > 6 }));
  const overall = { firstDay: '2026-03-01', lastDay: '2026-03-01', decisions: '1378', positives: '40' };
  const recent = { firstDay: '2026-03-02', lastDay: '2026-03-02', decisions: '347', positives: '2', immature: true };
  const history = { name: 'own', trainings, live: 6, baseline: 6, holdReason: markup };
  const trainer = { trainings: '12', trainTime: trainings[2].trainTime };
  const models = [
    { model: 'own', event: 'payment', by: 'day', overall, recent, periods: [overall, recent], history, trainer },
  ];
  await signIn(`admin:app/${name}`);
  await page.route('**/GetAppStats', (route) => route.fulfill({ json: { models } }));
  await page.route('**/AcceptTraining', (route) => route.fulfill({ json: {} }));

  const warning = page.getByText(`Model own is held at training 6: ${markup}`);
  await page.goto(url('app', { name }));
  await expect(warning).toBeInViewport();
  await page.getByRole('link', { name: 'trainings' }).click();
  await expect(warning).toBeVisible();
  const quality = panel(page, 'Model own on payment');
  await expect(quality).toContainText(/held.*training 6 is live\s*· trained\s*2016-06/s);
  await expect(quality).toContainText(/Scored\s*1,725\s*42 true so far.*cover the 1,378 events/s);
  await expectPresentable(page, 'model-held');

  await button(page, 'Accept training 7').click();
  const accepted = page.waitForRequest('**/AcceptTraining');
  await button(page, 'Accept').click();
  expect((await accepted).postDataJSON()).toEqual({ app: name, model: 'own', training: 7 });
});

test('the thresholds of a backtest are shares of the scored events', async ({ page, secured, signIn }) => {
  const name = 'scored';
  await secured.client.call('app.v1.AppService/ApplyApp', { source: appFile(name) });
  const thresholds = [
    { events: { events: '111', positive: '11', negative: '100' } },
    { probability: 0.5, events: { events: '16', positive: '11', negative: '5' } },
  ];
  const tested = { events: '216', positive: '16', negative: '200' };
  const models = [{ name: 'own', source: 'trained', scored: '111', thresholds }];
  const report = { app: name, event: 'payment', label: 'fraud', activeVersion: 1, tested, models };
  await signIn(`read:app/${name}`);
  await page.route('**/BacktestApp', (route) => route.fulfill({ body: `data: ${JSON.stringify({ report })}\n\n` }));
  await page.goto(url('app', { name, tab: 'edit' }));
  await button(page, 'Run backtest').click();
  await expect(page.getByRole('row', { name: /^0\.5/ })).toHaveText(/11\s*100%\s*5\s*5%/);
  await expect(panel(page, 'Backtest')).toContainText('leaves out 105 events without a score');
  await expectPresentable(page, 'backtest-thresholds');
});
