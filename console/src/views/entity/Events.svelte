<script lang="ts">
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { decisionLink, type EntitySpec, eventsOf, type Field, keysIn, type Spec } from '../../lib/apps';
  import { count, literal, shorten } from '../../lib/format';
  import type { JsonObject } from '../../lib/messages';
  import { link } from '../../lib/router';
  import { parseJson } from '../grain/schema';
  import { amountUnit, labelOfAmount, memberText } from '../review/units';
  import type { Key } from './features';
  import { currencyOfEvent, membersOf } from './members';
  import { foldMarks } from './news';
  import News from './News.svelte';
  import type { RecentEvent } from './recent';

  const { of, spec, entity, events }: { of: Key; spec: Spec; entity: EntitySpec; events: RecentEvent[] } = $props();
  const rows = $derived(foldMarks(spec, events));
  /** A refund often states no currency, and then has that of the payments. */
  const currencies = $derived(
    new Set(rows.flatMap(({ stored }) => (stored && currencyOfEvent(spec, stored.type, stored.json)) || [])),
  );

  function valueText(type: string, name: string, text: string, currency: string) {
    const label = labelOfAmount(spec, type, name);
    if (!label) return memberText(name, text, currency);
    if (!currency && currencies.size > 1) return text;
    return memberText(name, text, currency || [...currencies][0], amountUnit(spec, label));
  }

  /** Returns an event's members, except its time and a key without roles. Those that are keys link to them. */
  function members({ type, json }: { type: string; json: string }) {
    const { time, fields = [] } = spec.events?.find((e) => e.name === type) ?? {};
    const hidden = [time, !entity.roles && entity.key.length === 1 && entity.key[0].name];
    const currency = currencyOfEvent(spec, type, json);
    return membersOf(parseJson(json) as JsonObject, fields, spec.edition === 2)
      .filter(({ name, isField }) => !isField || !hidden.includes(name))
      .map(({ name, value, isField }) => {
        const text = typeof value === 'string' ? value : literal(value);
        const other = spec.entities?.find((e) =>
          keysIn(e, fields).some((key) => key.length === 1 && key[0].name === name),
        );
        const isKey = isField && other && value !== null && value !== '';
        const href = isKey && link('entity', { app: of.app, entity: other.name, key: text });
        return { name, text: href ? text : valueText(type, name, text, currency), href };
      });
  }

  function condition(key: Field[]) {
    const parts =
      entity.key.length > 1 ? of.key.split('/').map((p) => p.replace(/%2[5F]/g, decodeURIComponent)) : [of.key];
    const conditions = key.map(({ name, type }, i) => {
      const isPlain = type !== 'TYPE_STRING' && /^(-?\d+|true|false)$/.test(parts[i]);
      return `"${name}" = ${isPlain ? parts[i] : `'${parts[i]?.replaceAll("'", "''")}'`}`;
    });
    return conditions.join(' AND ');
  }

  function statement(event: string, fields?: Field[]) {
    return `SELECT * FROM "app:${of.app}/${event}"\nWHERE ${keysIn(entity, fields).map(condition).join(' OR ')}\nORDER BY event_time DESC`;
  }
</script>

<Table stacked {rows} key={(e) => e.seq} empty="This key has no events.">
  {#snippet head()}<th>Event time</th><th>Event</th><th>Fields</th>{/snippet}
  {#snippet row(event)}
    {const { time, stored, origin, decision, id, marks } = $derived(event)}
    <tr>
      <td class="muted"><Time at={time} /></td>
      {#if stored}
        {const usual = $derived(spec.decide?.find((d) => d.name === stored.type)?.otherwise)}
        {const isUnusual = $derived(decision && decision.outcome !== usual)}
        <td class="wrap">
          {stored.type}
          {#if id && (decision || marks.length) && !stored.ranked}<a href={decisionLink(of.app, stored.type, id)}>
              {id}
            </a>{/if}
          {#if stored.mark}
            <span class="muted">(an earlier event)</span>
          {:else if stored.ranked}
            {const { id: list, items = [] } = $derived(stored.ranked.ranking)}
            <a href={link('app', { name: of.app, tab: 'explain', event: stored.type, id: list })}>
              list of {count(items.length, 'item')}
            </a>
          {:else if decision}
            <span class={['badge', isUnusual ? 'warn' : 'muted']}>{decision.outcome}</span>
            {#if decision.rule}<span class="muted">by {decision.rule}</span>{/if}
            {#if decision.stopped}<span class="badge muted">stopped</span>{/if}
            {#if decision.holdout}<span class="badge warn">held out from {decision.holdout.outcome}</span>{/if}
          {/if}
          <!-- A verdict of genuine changes no feature, and so leaves no mark. -->
          {#if marks.length || (isUnusual && id)}<News app={of.app} {spec} {event} />{/if}
        </td>
        <td class="wrap">
          <ul class="row">
            {#each members(stored) as { name, text, href }, i (i)}
              <li>
                <bdi class="muted">{name}</bdi>
                {#if href}<a {href}>{text}</a>{:else}<bdi title={text}>{shorten(text, 200)}</bdi>{/if}
              </li>
            {/each}
          </ul>
        </td>
      {:else}
        <td class="wrap muted" colspan="2">{origin}</td>
      {/if}
    </tr>
  {/snippet}
</Table>
<p class="pad rule muted">
  The latest arrivals come first. Find all events with this key in SQL:
  {#each eventsOf(spec, entity) as { name, fields }, i (name)}{i ? ', ' : ''}<a
      href={link('sql', { q: statement(name, fields) })}
    >
      {name}
    </a>{/each}.
</p>

<style>
  td {
    vertical-align: top;
  }
  ul {
    gap: 0 14px;
  }
  td a {
    text-decoration: underline;
  }
</style>
