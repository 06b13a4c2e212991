<!-- @component Opens the outcomes if the caller can read an app that decides, and otherwise the apps or the cluster. -->
<script lang="ts">
  import { readableApps } from '../lib/apps';
  import { hasGrains, listKinds } from '../lib/kinds';
  import { may } from '../lib/roles';
  import { go } from '../lib/router';

  /** The cluster is the view to see when apps cannot be listed. */
  const timeoutMillis = 5000;

  /** Reports whether no kind but Granary's helpers has a grain, so that the next step is an app. */
  async function isUnused(signal: AbortSignal) {
    const kinds = (await listKinds(signal)).filter(({ name }) => !name.startsWith('granary.'));
    return !(await Promise.all(kinds.map(({ name }) => hasGrains(name, signal)))).includes(true);
  }

  async function choose() {
    if (location.search) return `cluster${location.search}`; // a link of an earlier release
    const signal = AbortSignal.timeout(timeoutMillis);
    const apps = await readableApps(signal).catch(() => undefined);
    if (apps?.some((app) => app.active.spec?.decide)) return 'outcomes';
    if (apps?.length || !may('monitor')) return 'apps';
    return apps && may('read') && (await isUnused(signal).catch(() => false)) ? 'apps' : 'cluster';
  }

  $effect(() => {
    let open = true;
    void choose().then((view) => open && go(view, 'replaceState'));
    return () => (open = false);
  });
</script>

<p class="empty" role="status">Loading…</p>
