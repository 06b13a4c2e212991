// A key's journal has a record for each effect of a label on its features, and each repeats the labelled event.
import { hasCode } from '../../lib/api';
import { callApps, type Spec } from '../../lib/apps';
import { idOfEvent } from './members';
import type { RecentEvent, Stored } from './recent';

/** A change of a label's value or amount. */
export interface Change {
  name: string;
  value?: boolean;
  amount?: number;
  item?: string;
}

export interface EventWithNews extends RecentEvent {
  id?: string;
  /** The marks of this event on the page, oldest first. */
  marks: NonNullable<Stored['mark']>[];
}

/** Returns each event once. One whose own record is on an earlier page has the place of its latest mark. */
export function foldMarks(spec: Spec, records: RecentEvent[]): EventWithNews[] {
  const all = records.map((record): EventWithNews => {
    const { stored, decision } = record;
    // A shown item is explained only with its list.
    const hasPage = stored && spec.events?.some((e) => e.name === stored.type && !e.shownBy);
    return {
      ...record,
      id: decision?.id ?? (hasPage ? idOfEvent(spec, stored.type, stored.json) : undefined),
      marks: [],
    };
  });
  const events = all.filter((e) => !e.stored?.mark);
  for (const marked of all) {
    const { type, json, mark } = marked.stored ?? {};
    if (!mark) continue;
    // Events without an id of their own may have equal JSON.
    const isSame = (e: EventWithNews) =>
      e.stored?.type === type && e.stored?.json === json && (marked.id || e.arrival === marked.arrival);
    if (!events.some(isSame)) events.push(marked);
    events.find(isSame)!.marks.unshift(mark);
  }
  return all.filter((e) => events.includes(e));
}

/** Returns the timeline of an event's case, which has the amounts. Without one, it returns the labels in its marks. */
export async function readNews(app: string, { id, stored, marks }: EventWithNews, signal: AbortSignal) {
  const marked = marks.flatMap(({ label, retracted }): Change[] =>
    label ? [{ name: label.name, value: retracted ? !label.value : label.value }] : [],
  );
  if (!id) return marked;
  const request = { app, event: stored!.type, id };
  try {
    const { json, timeline = [] } = await callApps<{ json: string; timeline?: Change[] }>(
      'ExplainDecision',
      request,
      signal,
    );
    return json === stored!.json ? timeline : marked; // another event may have had the id first
  } catch (error) {
    if (hasCode(error, 'not_found')) return marked;
    throw error;
  }
}
