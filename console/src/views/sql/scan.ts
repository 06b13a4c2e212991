import { call, isTransient } from '../../lib/api';
import type { QueryResponse } from './result';

/** Runs a statement for a resource. Every failure is final, so that a scan that exceeded a limit is not repeated. */
export function scan(request: object, signal: AbortSignal): Promise<QueryResponse> {
  const final = (error: Error) => Promise.reject(isTransient(error) ? new Error(error.message) : error);
  return call<QueryResponse>('sql.v1.SQLService/Query', request, signal, 600).catch(final);
}
