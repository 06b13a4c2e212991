<!-- @component Finds one end of a send, by its position or by that of its cause, and opens the timeline there. -->
<script lang="ts">
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import { search } from '../../lib/journal';
  import type { HistoryRecord } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { go, link, param } from '../../lib/router';

  const [grain, near, position, cause, type] = ['grain', 'near', 'position', 'cause', 'type'].map(param);
  const wanted = (r: HistoryRecord) => (cause ? r.cause === cause && r.type === type : r.position === position);

  const missing = new Resource(async (signal) => {
    const record = await search(grain, near, wanted, signal);
    if (!record) return true;
    if (!signal.aborted) go(link('grain', { name: grain, seq: record.seq }), 'replaceState');
  });
</script>

<h1>Follow a send</h1>
<Load from={missing}>
  <p class="notice muted">
    The history of <GrainLink name={grain} /> has no such event around that time.
    {cause ? 'It may not be delivered yet, or it has expired.' : 'It may have expired.'}
  </p>
</Load>
