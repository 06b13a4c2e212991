// Builds the request for a previewed list, and explains its missing items.
import { type Field, keysIn, type RankSpec, type Spec } from '../../lib/apps';
import type { Ranking } from '../apps/ranking';
import type { FeatureRow } from '../entity/features';
import { steps } from '../entity/members';
import { parseJson } from '../grain/schema';

interface Missing {
  key: string;
  reasons: string[];
  score?: number;
  causes?: { reason: string; clause: string; detail?: string }[];
}

export interface Preview {
  features?: string[];
  row?: FeatureRow;
  ranking?: Ranking;
  missing?: Missing[];
}

/** Returns the members that a caller can set. The id matters only if it chooses the variant. */
export function inputsOf({ events }: Spec, rank: RankSpec): Field[] {
  const { fields = [], id } = events?.find((e) => e.name === rank.name) ?? {};
  const splitsById = rank.variants.length > 1 && (rank.split ?? id) === id;
  const declared = fields.filter((f) => !f.value && (f.name !== id || f.required || splitsById));
  const items = rank.sources?.some((s) => s.name === 'request') ? [{ name: 'items', type: 'TYPE_LIST' }] : [];
  const options = [...items, { name: 'limit', type: 'TYPE_INT' }];
  return [...declared, ...options.filter(({ name }) => !declared.some((f) => f.name === name))];
}

/** Returns the entity for which lists are made, with the input that holds its key. */
export function visitorOf({ entities = [] }: Spec, { split }: RankSpec, inputs: Field[]) {
  const keyed = entities.flatMap((entity) =>
    keysIn(entity, inputs)
      .filter((key) => key.length === 1)
      .map(([{ name }]) => ({ entity, field: name })),
  );
  return keyed.find(({ entity, field }) => entity.name === split || field === split) ?? keyed.at(0);
}

function parseList(text: string) {
  if (text.startsWith('[')) return parseJson(text);
  return text
    .split(',')
    .map((element) => element.trim())
    .filter(Boolean);
}

/** Values stay text, which the node converts without losing digits. */
export function requestJson(inputs: Field[], textOf: (name: string) => string) {
  // Without a prototype, any member name is safe.
  const request = Object.create(null);
  for (const { name, type, from } of inputs) {
    const text = textOf(name);
    if (!text) continue;
    const path = from ? steps(from[0]) : [name];
    let parent = request;
    for (const step of path.slice(0, -1)) {
      parent[step] = Object.assign(Object.create(null), parent[step]);
      parent = parent[step];
    }
    parent[path.at(-1)!] = type === 'TYPE_LIST' ? parseList(text) : text;
  }
  return JSON.stringify(request);
}

function explainReason(reason: string, { where, exclude = [], atMost = [], candidates }: RankSpec) {
  const quotas = atMost.map(({ name, count }) => `${count} per ${name}`);
  const sentences: Record<string, string> = {
    no_such_item: 'There is no such item: no event names this key as an item.',
    no_source: 'No source offers it for this request.',
    excluded: `It is excluded by ${exclude.join(' or ')}.`,
    where: `It does not meet the condition ${where}.`,
    at_most: `Other items have reached the limit of ${quotas.join(' or ')}.`,
    candidates: `Its sources do not rank it among the best ${candidates} candidates, so it was not examined.`,
    score: 'Other items took all positions.',
    earlier_page: 'It was on an earlier page.',
    deleted: 'It was deleted.',
    delisted: 'It was delisted from the catalogue.',
    blocked: 'It is blocked.',
    pin: 'It is pinned to a later position.',
    invalid_key: 'It is not a valid key.',
    unavailable: 'The item, or a feature that excludes items, could not be read in time.',
  };
  return sentences[reason] ?? reason;
}

/** Returns the sentences for a missing item. One about a condition also has the term that fails. */
export function explainMissing({ reasons, causes = [] }: Missing, rank: RankSpec): { text: string; clause?: string }[] {
  const leads: Record<string, string> = {
    where: 'It fails a condition',
    excluded: 'It is excluded',
    at_most: 'It is one too many',
    no_source: 'No source offers it',
  };
  // An item that fails the condition usually leaves its sources too, so that comes last.
  const ordered = reasons.toSorted((a, b) => Number(a === 'no_source') - Number(b === 'no_source'));
  return ordered.flatMap((reason) => {
    const own = causes.filter((cause) => cause.reason === reason);
    if (!own.length) {
      const isImplied = reasons.includes('no_such_item') && (reason === 'no_source' || reason === 'where');
      return isImplied ? [] : [{ text: explainReason(reason, rank) }];
    }
    return own.map(({ clause, detail }) => ({
      text: detail ? `${leads[reason]}: ${detail}.` : `${leads[reason]}.`,
      clause: reason === 'where' ? clause : undefined,
    }));
  });
}
