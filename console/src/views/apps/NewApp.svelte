<script lang="ts">
  import cardFraud from '../../../../examples/apps/card-fraud/app.yaml?raw';
  import orderScript from '../../../../examples/apps/checkout.star?raw';
  import stockScript from '../../../../examples/apps/checkout.stock.star?raw';
  import checkout from '../../../../examples/apps/checkout.yaml?raw';
  import store from '../../../../examples/apps/store/app.yaml?raw';
  import stripe from '../../../../examples/apps/stripe/app.yaml?raw';
  import stripeCheckout from '../../../../examples/apps/stripe-checkout/app.yaml?raw';
  import takeover from '../../../../examples/apps/takeover/app.yaml?raw';
  import walletScript from '../../../../examples/apps/wallet.star?raw';
  import wallet from '../../../../examples/apps/wallet.yaml?raw';
  import Choice from '../../components/Choice.svelte';
  import { may, mayOnSomeApp, ownApps } from '../../lib/roles';
  import { go, link, param } from '../../lib/router';
  import Editor from './Editor.svelte';
  import { checkApp, type File } from './subject';

  // Each template keeps its own draft. The first also opens the drafts of earlier releases.
  const templates: (File & { name: string; draft: string })[] = [
    { name: 'card-fraud', source: cardFraud, draft: 'new app' },
    { name: 'takeover', source: takeover, draft: 'new takeover app' },
    { name: 'stripe', source: stripe, draft: 'new stripe app' },
    { name: 'stripe-checkout', source: stripeCheckout, draft: 'new stripe-checkout app' },
    { name: 'store', source: store, draft: 'new store app' },
    { name: 'wallet', source: wallet, scripts: { 'wallet.star': walletScript }, draft: 'new wallet app' },
    {
      name: 'checkout',
      source: checkout,
      scripts: { 'checkout.star': orderScript, 'checkout.stock.star': stockScript },
      draft: 'new checkout app',
    },
  ];
  const chosen = $derived(templates.find(({ name }) => name === param('template')) ?? templates[0]);

  /** Gives the template a name that the user may create. */
  function permitted(file: File): File {
    const own = ownApps().find((app) => may('admin', `app/${app}`));
    const rename = (line: string, app: string) => (own && !may('admin', `app/${app}`) ? `app: ${own}` : line);
    return { ...file, source: file.source.replace(/^app: (\S+)/m, rename) };
  }
</script>

<h1><a href="apps">Apps</a><span class="muted">/</span>New app</h1>
{#if mayOnSomeApp('admin')}
  <div class="row">
    <Choice label="Template" name="template" value={chosen.name} options={templates.map(({ name }) => name)} />
    <p class="muted">Edit a template, or paste what <code>granary app init --from FILE</code> prints for your data.</p>
  </div>
  {#key chosen}
    <Editor
      name={chosen.draft}
      template={permitted(chosen)}
      check={checkApp()}
      onapplied={({ app }) => go(link('app', { name: app }))}
    />
  {/key}
{:else}
  <p class="notice">Creating an app needs the role <code>admin:app/NAME</code>.</p>
{/if}
