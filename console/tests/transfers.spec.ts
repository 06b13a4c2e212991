import { expect, expectPresentable, panel, test, url } from './fixtures';

const app = 'bank';
const source = `app: ${app}
events:
  transfer:
    id: id
    fields:
      id: string
      sender: string
      receiver: string
      ip: string
      items: [{sku: string, cents: int}]
      cents: {type: int, value: "items.map(i, i.cents).sum()"}
      net: {type: string, value: "subnet(ip, 24)"}
lists:
  places: {type: cidr, columns: {country: string}}
entities:
  account:
    roles: {payer: sender, payee: receiver}
    features:
      received: {sum: transfer.cents, as: payee}
      reviews: {count: transfer, outcome: review}
      home: {first: transfer.net, rule: abroad}
  network: {key: net, features: {seen: {count: transfer}}}
decide:
  transfer:
    entity: payer
    rules:
      - {name: abroad, when: "lists.places[ip].country != 'DE'", points: 30}
      - {name: total, when: points >= 30, then: review}
`;

test('shows roles, points, list fields and computed fields', async ({ page, demo }) => {
  const call = (method: string, message: object) => demo.client.call(`app.v1.AppService/${method}`, message);
  const event = { id: 't1', sender: 'ann', receiver: 'bob', ip: '10.1.2.3', items: [{ sku: 'gift', cents: 70 }] };
  await call('ApplyApp', { source });
  await call('EditList', { app, list: 'places', add: [{ key: '10.0.0.0/8', json: '{"country":"FR"}' }] });
  await call('SendEvents', { app, event: 'transfer', events: [JSON.stringify(event)], waitAll: true });
  await call('ChangeLists', { app, name: 'network', keys: ['10.1.0.0/16'], action: 'LIST_ACTION_BLOCK' });
  await call('ChangeLists', { app, name: 'payer', keys: ['bob'], action: 'LIST_ACTION_ALLOW' });

  await page.goto(url('app', { name: app }));
  await expect(panel(page, 'Rules of transfer')).toContainText(/30 points\s+–\s*1/);
  await expectPresentable(page, 'points');

  await page.goto(url('review', { source: `app/${app}` }));
  await panel(page, 'Cases').getByRole('link', { name: 'ann' }).click();
  await expect(panel(page, 'Decision')).toContainText(/Points\s*30/);
  await expect(panel(page, 'Lookups in lists')).toContainText('country: FR');
  await expect(panel(page, 'Event')).toContainText('[{"sku":"gift","cents":70}]');
  await expect(panel(page, 'Features at the decision')).toContainText('10.1.2.0/24');
  await expectPresentable(page, 'case-with-roles');

  await panel(page, 'Neighbourhood').getByRole('link', { name: 'bob' }).click();
  for (const text of ['sum of transfer.cents as payee', 'with outcome review', 'matching rule abroad']) {
    await expect(panel(page, 'Features now')).toContainText(text);
  }
  await expect(page.getByRole('link', { name: 'ann', exact: true })).toHaveAttribute('href', /entity=account&key=ann/);
  await expect(page.getByText('allowed by payer/bob')).toBeVisible();
  await expectPresentable(page, 'entity-with-roles');
  await page.getByRole('link', { name: 'transfer', exact: true }).click();
  await expect(page.locator('textarea')).toHaveValue(/"sender" = 'bob' OR "receiver" = 'bob'/);

  await page.goto(url('entity', { app, entity: 'network', key: '10.1.2.0/24' }));
  await expect(page.getByText('blocked by network/10.1.0.0/16')).toBeVisible();

  await panel(page, 'Recent events').getByRole('link', { name: 't1' }).click();
  await expect(panel(page, 'Neighbourhood').getByRole('link')).toHaveText(['ann', 'bob', '10.1.2.0/24']);
  await expect(panel(page, 'Rules of version 1')).toContainText(/30 points\s*matched/);
});
