// Decide on payments, report one as fraud, and read the card's features.
import { Client } from 'granary-client';

const client = new Client();
const app = client.app('cards');
const card = crypto.randomUUID();

await app.send('payment', Array(10).fill({ card, shop: 'bakery', cents: 100 }));
const decision = await app.decide('payment', { card, shop: 'games', cents: 49900 });
console.log(`${decision.outcome} by the rule ${decision.rule}`);

await app.label('fraud', decision.id);
const { features } = await app.features('card', card);
console.log(`${features.tries_10m} tries in 10 minutes`);

const { rows } = await client.sql('SELECT shop, sum(cents) FROM cards_payment WHERE card = ? GROUP BY 1', [card]);
for (const [shop, cents] of rows) console.log(`${shop}: ${cents} cents`);
