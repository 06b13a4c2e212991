import { callApps } from '../../lib/apps';
import type { Paged } from '../../lib/messages';

export interface Entry {
  name: string;
  key: string;
  blocked?: boolean;
  expireTime?: string;
  unused?: boolean;
}

export interface ListChange {
  action: 'Block' | 'Allow' | 'Unlist';
  name: string;
  key: string;
}

export const getLists = (message: object, signal: AbortSignal) =>
  callApps<Paged & { entries?: Entry[] }>('GetLists', message, signal);

export const getListRows = (message: object, signal: AbortSignal) =>
  callApps<Paged & { rows?: { key: string; json: string }[]; size?: number }>('GetListRows', message, signal);
