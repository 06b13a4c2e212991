<script lang="ts">
  import { go, link } from '../../lib/router';
  import Editor from './Editor.svelte';
  import { checkApp } from './subject';

  const template = `app: payments
edition: 2
events:
  payment:
    fields: {id: string, at: time, card: string, cents: int}
    id: id
    time: at
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 1d]}
      spend: {avg: payment.cents, over: 30d}
decide:
  payment:
    entity: card
    rules:
      - {name: burst, when: card.tries_10m >= 10, then: decline}
    otherwise: approve
`;
</script>

<h1><a href="apps">Apps</a><span class="muted">/</span>New app</h1>
<p class="muted">Edit this example, or paste what <code>granary app init --from FILE</code> prints for your data.</p>
<Editor name="new app" {template} check={checkApp()} onapplied={({ app }) => go(link('app', { name: app }))} />
