<script lang="ts">
  import type { Component } from 'svelte';
  import Problem from './components/Problem.svelte';
  import { isTransient } from './lib/api';
  import { Cluster, grade, nodeName } from './lib/cluster.svelte';
  import { listKinds, setKinds } from './lib/kinds';
  import { signOut } from './lib/oidc';
  import { Resource } from './lib/resource.svelte';
  import { may, mayOnSomeApp, mayOnSomeKind, mayReadGrains, mayReadSomeStream, mayRecommend } from './lib/roles';
  import { param, view } from './lib/router';
  import { session } from './lib/session.svelte';
  import { theme, toggleTheme } from './lib/theme.svelte';
  import { discardUnconfirmed } from './lib/unconfirmed.svelte';
  import Actor from './views/actor/Actor.svelte';
  import App from './views/apps/App.svelte';
  import Apps from './views/apps/Apps.svelte';
  import NewApp from './views/apps/NewApp.svelte';
  import Outcomes from './views/apps/Outcomes.svelte';
  import Policy from './views/apps/Policy.svelte';
  import Overview from './views/cluster/Overview.svelte';
  import Model from './views/decisions/Model.svelte';
  import Recommendations from './views/decisions/Recommendations.svelte';
  import Entity from './views/entity/Entity.svelte';
  import Decision from './views/explain/Decision.svelte';
  import Follow from './views/grain/Follow.svelte';
  import Grain from './views/grain/Grain.svelte';
  import Grains from './views/grain/Grains.svelte';
  import Home from './views/Home.svelte';
  import Queue from './views/review/Queue.svelte';
  import Box from './views/search/Box.svelte';
  import Search from './views/search/Search.svelte';
  import Sql from './views/sql/Sql.svelte';
  import DeadLetters from './views/streams/DeadLetters.svelte';
  import LiveTail from './views/streams/LiveTail.svelte';
  import Subscriptions from './views/streams/Subscriptions.svelte';

  const views: { name: string; title: string; View?: Component; under?: string }[] = [
    { name: '', title: 'Home', View: Home },
    { name: 'cluster', title: 'Cluster' },
    { name: 'grains', title: 'Grains', View: Grains },
    { name: 'grain', title: 'Grain', View: Grain, under: 'grains' },
    { name: 'follow', title: 'Follow a send', View: Follow, under: 'grains' },
    { name: 'sql', title: 'SQL', View: Sql },
    { name: 'outcomes', title: 'Outcomes', View: Outcomes },
    { name: 'review', title: 'Review queue', View: Queue },
    { name: 'alerts', title: 'Review queue', View: Queue, under: 'review' }, // its address in earlier releases
    { name: 'apps', title: 'Rules and apps', View: Apps },
    { name: 'app', title: 'App', View: App, under: 'apps' },
    { name: 'new-app', title: 'New app', View: NewApp, under: 'apps' },
    { name: 'policy', title: 'Fraud policy', View: Policy, under: 'apps' },
    { name: 'entity', title: 'Entity', View: Entity, under: 'apps' },
    { name: 'actor', title: 'Actor', View: Actor, under: 'apps' },
    { name: 'decision', title: 'Decision', View: Decision, under: 'apps' },
    { name: 'search', title: 'Search', View: Search, under: 'apps' },
    { name: 'model', title: 'Model quality', View: Model },
    { name: 'recommendations', title: 'Recommendations', View: Recommendations },
    { name: 'tail', title: 'Live feed', View: LiveTail },
    { name: 'subscriptions', title: 'Subscriptions', View: Subscriptions },
    { name: 'dead-letters', title: 'Dead letters', View: DeadLetters },
  ];

  /** The views that the user's roles can use, under their headings. */
  const menu = $derived.by(() => {
    const readsApps = mayOnSomeApp('read');
    const readsGrains = readsApps || mayOnSomeKind('read');
    const groups = {
      '': {
        cluster: may('monitor'),
        grains: readsGrains || mayOnSomeKind('publish'),
        sql: readsGrains || mayReadSomeStream(),
      },
      Decisions: {
        outcomes: readsApps,
        review: readsApps || may('read', 'account'),
        apps: true,
        model: readsApps || mayReadGrains('granary.monitor'),
        recommendations: readsApps || mayRecommend(),
      },
      Streams: { tail: mayReadSomeStream(), subscriptions: mayReadSomeStream(), 'dead-letters': readsGrains },
    };
    return Object.entries<Record<string, boolean>>(groups).map(([heading, offered]) => ({
      heading,
      entries: views.filter(({ name }) => offered[name]),
    }));
  });

  setKinds(new Resource(listKinds));
  const cluster = new Cluster();
  const current = $derived(views.find((v) => v.name === view()));
  /** The parameters that name what a view shows, if not "name". */
  const subjects = new Map(
    Object.entries({
      entity: ['entity', 'key'],
      actor: ['app', 'actor', 'key'],
      decision: ['event', 'id'],
      search: ['q'],
    }),
  );
  const subject = $derived((subjects.get(view()) ?? ['name']).map(param).join('/'));
  const page = $derived(`${view()} ${subject}`);
  const lost = $derived(isTransient(cluster.nodes.error));
  const status = $derived(cluster.status.value);
  const others = $derived(
    cluster.nodes.value?.filter((n) => n.apiAddress && n.id !== status?.nodeId && n.apiAddress !== location.host) ?? [],
  );

  function leave() {
    discardUnconfirmed();
    signOut();
  }

  let main: HTMLElement;
  let opened = '';
  $effect(() => {
    if (opened && opened !== page) {
      main.focus({ preventScroll: true });
      scrollTo(0, 0);
    }
    opened = page;
  });
</script>

<svelte:head><title>{subject || current?.title || 'Not found'} · Granary</title></svelte:head>

<div class="shell">
  <header>
    <button class="skip" onclick={() => main.focus()}>Skip to content</button>
    <a class="brand row" href="./"><img src="icon.svg" alt="" width="22" height="22" /> Granary</a>
    <Box />
    <nav aria-label="Views">
      {#each menu as { heading, entries } (heading)}
        {#if heading && entries.length}<span class="heading">{heading}</span>{/if}
        {#each entries as { name, title } (name)}
          <a href={name} aria-current={name === (current?.under ?? current?.name) ? 'page' : undefined}>{title}</a>
        {/each}
      {/each}
    </nav>
    <div class="account">
      {#if lost}
        <span class="badge bad">disconnected</span>
      {:else if status}
        {const { tone, text } = $derived(grade(status))}
        <span class={['badge', tone]}>{text}</span>
      {/if}
      {#if session.principal}
        {const roles = $derived(session.roles.join(', ') || 'no roles')}
        <div class="principal">
          <p class="clip" title={session.principal}>{session.name ?? session.principal}</p>
          <p class="clip muted" title={roles}>{roles}</p>
        </div>
      {/if}
      {#if session.token}<button class="small" onclick={leave}>Sign out</button>{/if}
      <button class="small" onclick={toggleTheme}>{theme() === 'dark' ? 'Light' : 'Dark'} theme</button>
    </div>
  </header>

  <main class="stack" tabindex="-1" bind:this={main}>
    {#if lost}
      <p class="notice bad" role="alert">
        <strong>Disconnected from this node.</strong> Reconnecting; what you see may be out of date.
        {#if others.length}Other nodes:{/if}
        {#each others.slice(0, 5) as node (node.id)}
          <a class="other" href="//{node.apiAddress}/ui/{view()}{location.search}">{nodeName(node)}</a>
        {/each}
      </p>
    {/if}
    {#key page}
      <svelte:boundary>
        {#if current?.View}
          <current.View />
        {:else if current}
          <Overview {cluster} />
        {:else}
          <h1>Not found</h1>
          <p>The console has no such view. Go to the <a href="./">home page</a>.</p>
        {/if}
        {#snippet failed(error, reset)}<Problem {error} retry={reset} />{/snippet}
      </svelte:boundary>
    {/key}
  </main>
</div>

<style>
  .shell {
    display: grid;
    grid-template-columns: 184px minmax(0, 1fr);
    min-height: 100vh;
    background: linear-gradient(90deg, var(--panel) 183px, var(--line) 0 184px, transparent 0);
  }
  header {
    position: sticky;
    top: 0;
    display: flex;
    flex-direction: column;
    gap: 16px;
    height: 100vh;
    padding: 18px 10px 14px;
    overflow-y: auto;
  }
  main {
    max-width: 1560px;
    padding: 16px 22px 32px;
    outline: none;
  }
  .skip:not(:focus) {
    position: absolute;
    top: -50px;
  }
  .brand {
    gap: 8px;
    padding: 0 10px;
    color: var(--text);
    font-size: 15px;
    font-weight: 600;
    text-decoration: none;
  }
  nav {
    display: flex;
    flex: 1;
    flex-direction: column;
    gap: 1px;
  }
  nav a {
    padding: 5px 10px;
    border-radius: 6px;
    color: var(--text);
    text-decoration: none;
  }
  nav a:hover {
    background: var(--subtle);
  }
  nav a[aria-current] {
    background: var(--selected);
    color: var(--accent);
    font-weight: 600;
  }
  .heading {
    padding: 16px 10px 3px;
    color: var(--muted);
    font-size: 11px;
    letter-spacing: 0.05em;
    text-transform: uppercase;
  }
  .account {
    display: flex;
    flex-direction: column;
    align-items: start;
    gap: 8px;
    padding: 0 10px;
  }
  .principal {
    max-width: 144px;
  }
  .other {
    margin-right: 8px;
    color: inherit;
  }
  @media (width < 760px) {
    .shell {
      display: block;
      background: none;
    }
    header {
      position: static;
      flex-flow: row wrap;
      justify-content: space-between;
      gap: 8px;
      height: auto;
      padding: 10px 4px;
      background: var(--panel);
      border-bottom: 1px solid var(--line);
    }
    nav {
      flex: 100%;
      flex-flow: row wrap;
      order: 1;
    }
    .heading {
      display: none;
    }
    .account {
      flex-flow: row wrap;
      align-items: center;
    }
    main {
      padding: 12px;
    }
  }
</style>
