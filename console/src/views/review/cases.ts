// The messages and calls of ReviewService.
import { call } from '../../lib/api';
import { type AppVersion, callApps, getApp, type Holdout } from '../../lib/apps';
import { clock, decimal, inMinorUnits, integer, money, plainAmount } from '../../lib/format';
import type { Int64, Paged } from '../../lib/messages';
import { mayReadGrains } from '../../lib/roles';
import { link } from '../../lib/router';

export interface Entity {
  name: string;
  key: string;
}

export interface Case {
  name: string;
  source: string;
  event: string;
  id: string;
  time: string;
  outcome: string;
  rule?: string;
  entities?: Entity[];
  currency?: string;
  state: string;
  reviewer?: string;
  reviewerName?: string;
  markTime?: string;
  note?: string;
  amount?: number;
  amountField?: string;
  score?: number;
  points?: number;
  shown?: { name: string; value?: Value }[];
  revision?: Int64;
  contradiction?: { verdict: GivenVerdict; labelTime: string };
}

export interface GivenVerdict {
  verdict: Mark;
  time: string;
  reviewer: string;
  reviewerName?: string;
  note?: string;
}

export interface Total extends Pick<Case, 'source' | 'amount' | 'amountField' | 'currency'> {
  cases: number;
  withoutAmount?: number;
  points?: Int64;
}

interface Value {
  stringValue?: string;
  intValue?: Int64;
  doubleValue?: number;
  boolValue?: boolean;
  timeValue?: string;
  listValue?: { values?: Value[] };
}

export interface Details {
  case: Case;
  json: string;
  decision: {
    version?: number;
    scores?: { model: string; value?: number; training?: Int64; shadow?: boolean }[];
    contributions?: { model: string; feature: string; value?: Value; effect?: number }[];
    unavailable?: string[];
    listed?: string;
    features?: string[];
    row?: { values?: Value[]; cut?: number[] };
    failed?: string[];
    untrained?: string[];
    stopped?: boolean;
    holdout?: Holdout;
    points?: number;
    lookups?: { list: string; key?: string; entry?: string; columns?: string[]; values?: Value[] }[];
  };
  reasons?: string[];
  label?: string;
  keys?: { entity: string; role: string; key: string }[];
  timeline?: { name: string; value?: boolean; time: string; amount?: number }[];
  verdicts?: GivenVerdict[];
}

export type Page = Paged & { cases?: Case[]; sources?: string[]; totals?: Total[] };
export type Mark = 'fraud' | 'genuine' | 'dismissed';

const callReviews = <T>(method: string, message: object, signal?: AbortSignal) =>
  call<T>(`review.v1.ReviewService/${method}`, message, signal);

export const toState = (word: string) => `STATE_${word.toUpperCase()}`;
export const isOpen = (c: Case) => c.state === toState('open');
export const hasVerdict = (c: Case) => c.state === toState('fraud') || c.state === toState('genuine');
export const canDismiss = (c: Case) => isOpen(c) && !c.contradiction;

export const listCases = (filter: object, signal: AbortSignal) => callReviews<Page>('ListCases', filter, signal);

type Subject = { name: string } | { decision: { app: string; event: string; id: string } };

/** A decision outside the queue has no name. */
export const subjectOf = ({ name, source, event, id }: Case): Subject =>
  name ? { name } : { decision: { app: appOf(source), event, id } };

export const getCase = (subject: Subject, signal?: AbortSignal) => callReviews<Details>('GetCase', subject, signal);
export const markCase = (seen: Case, mark: Mark, note: string) =>
  callReviews<Pick<Case, 'revision'>>('MarkCase', {
    ...subjectOf(seen),
    state: toState(mark),
    note,
    seenRevision: seen.revision ?? '0',
  });

/** If the history lacks the version, the node reports only the features that the active one defines alike. */
export async function getDefinitions(app: string, version: number | undefined, signal: AbortSignal) {
  const { active: current, history = [] } = await getApp(app, signal);
  const active = current?.spec ?? {};
  if (version === current?.number || !history.some((v) => v.number === version)) return { active, decided: active };
  const earlier = await callApps<{ version: AppVersion }>('GetAppVersion', { app, version }, signal);
  return { active, decided: earlier.version.spec ?? {} };
}

/** Fills a page, which a node cuts short when few cases match. Reports what it has after each such request. */
export async function fillPage(filter: object, pageToken: string, signal: AbortSignal, report: (page: Page) => void) {
  const size = 50;
  const page: Page & { cases: Case[] } = { cases: [], nextPageToken: pageToken };
  for (;;) {
    const part = await listCases(
      { ...filter, pageSize: size - page.cases.length, pageToken: page.nextPageToken },
      signal,
    );
    Object.assign(page, part, { cases: [...page.cases, ...(part.cases ?? [])], nextPageToken: part.nextPageToken });
    if (!page.nextPageToken || page.cases.length === size) return page;
    report({ ...page });
  }
}

/** Returns an amount as a number and its unit. A field that is not in minor units keeps its value and its name. */
export function amountText({ source, amount, amountField = '', currency = '' }: Case | Total): [string, string] {
  if (amount === undefined) return ['–', ''];
  if (!appOf(source) || inMinorUnits(amountField)) return [money(amount, currency), ''];
  return [
    plainAmount(amount, currency),
    [['AMOUNT', currency].includes(amountField.toUpperCase()) ? '' : amountField, currency].filter(Boolean).join(' '),
  ];
}

/** Returns the name of a source's app, or '' for the accounts. */
export const appOf = (source: string) => source.split('/')[1] ?? '';

/** Returns undefined for a grain that the user may not read. */
export function entityLink(source: string, { name, key }: Entity) {
  const app = appOf(source);
  if (!app) return mayReadGrains(name) ? link('grain', { name: `${name}/${key}` }) : undefined;
  // A key from before the entity's key changed has a grain, but no profile.
  if (name.includes('@')) return link('grain', { name: `granary.entity/${app}/${name.replace(/@0$/, '')}/${key}` });
  return link('entity', { app, entity: name, key });
}

export function valueText(v: Value = {}): string {
  if (v.listValue) return (v.listValue.values ?? []).map(valueText).join(', ');
  if (v.doubleValue !== undefined) return decimal(v.doubleValue);
  if (v.intValue !== undefined) return integer(v.intValue);
  return v.timeValue ? clock(v.timeValue) : String(v.stringValue ?? v.boolValue ?? '–');
}

/** Returns an event's members as text. A number keeps its digits in browsers that pass them on. */
export function fieldsOf(json: string): [string, string][] {
  const exact = (_: string, value: unknown, context?: { source?: string }) =>
    typeof value === 'number' && !Number.isSafeInteger(value) ? (context?.source ?? value) : value;
  return Object.entries(JSON.parse(json, exact)).map(([name, value]) => [
    name,
    typeof value === 'string' ? value : JSON.stringify(value),
  ]);
}
