// The rows of an app's table of requests.
import type { EndpointSpec, RequestStatus } from '../../lib/actors';
import { count, integer } from '../../lib/format';
import type { Int64 } from '../../lib/messages';

type Row = RequestStatus & { declared?: EndpointSpec };

/** Returns the declared endpoints, and then the events and the removed endpoints that have a status. */
export function requestRows(endpoints: EndpointSpec[] = [], statuses: RequestStatus[] = []): Row[] {
  const declaredRows = endpoints.map((declared) => ({
    ...statuses.find(({ endpoint }) => endpoint === declared.name),
    endpoint: declared.name,
    declared,
  }));
  return [...declaredRows, ...statuses.filter(({ endpoint }) => !endpoints.some(({ name }) => name === endpoint))];
}

/** Names the unit for events, which are counted by their actors. */
export function waitingText({ endpoint, more }: RequestStatus, n?: Int64) {
  const text = endpoint || !n ? integer(n) : count(n, 'actor');
  return more ? `at least ${text}` : text;
}
