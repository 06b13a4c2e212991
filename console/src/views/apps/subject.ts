// What the editor and the list of versions need of an app or of the fraud policy.
import { ApiError, call, newEventId, query } from '../../lib/api';
import { type App, type AppVersion, callApps } from '../../lib/apps';
import { history } from '../../lib/journal';
import type { Int64 } from '../../lib/messages';
import { scriptsOf } from './scripts';

/** The text of each script by its path. */
export type Scripts = Record<string, string>;

export interface File {
  source: string;
  scripts?: Scripts;
  /** The imported models of a stored version. */
  files?: { path?: string; digest?: string }[];
  /** The stored version that it is. Applying it is then a rollback, which keeps that version's meaning. */
  restores?: number;
}

export interface Origin {
  version: number;
  time?: string;
  author?: string;
  authorName?: string;
  message?: string;
}

export type Revision = File & Origin;

export interface Applied extends Origin {
  status?: string;
  load: (signal: AbortSignal) => Promise<File>;
}

/** An error or warning. Lines and columns start at 1. */
export interface Note {
  message: string;
  line?: number;
  column?: number;
}

export interface Change {
  action: string;
  item: string;
  name: string;
  detail?: string;
  backfill?: boolean;
}

export interface Result {
  app?: string;
  version: number | Int64;
}

export interface Checked {
  errors: Note[];
  warnings?: Note[];
  /** What the file would lose or refuse. Calling apply confirms them. */
  harms?: string[];
  changes?: Change[];
  /** Applies a valid file, unless the newest version is another than the expected one. It is safe to repeat. */
  apply?: (expectedVersion: number, message: string) => Promise<Result>;
  /** The version stores the message. The fraud policy has none. */
  storesMessage?: boolean;
}

export type Check = (file: File, signal: AbortSignal) => Promise<Checked>;

function note(text: string): Note {
  const [, line, column, message] = /^(?:yaml: )?line (\d+)(?:, column (\d+))?: (.*)$/s.exec(text) ?? [];
  return line ? { line: Number(line), column: Number(column) || undefined, message } : { message: text };
}

/** A textarea changes all line ends to LF. */
export const withLF = (source: string) => source.replace(/\r\n?/g, '\n');

/** Checks the files of one app, or without a name those of a new app. */
export const checkApp =
  (name?: string): Check =>
  async (file, signal) => {
    type Response = Required<Result> & {
      unchanged?: boolean;
      changes?: Change[];
      warnings?: string[];
      harms?: string[];
    };
    const request = file.restores
      ? { rollbackApp: name, rollbackVersion: file.restores }
      : { source: file.source, scripts: file.scripts };
    try {
      const dryRun = { ...request, dryRun: true, expectedVersion: name ? undefined : 0 };
      const { app, unchanged, changes = [], warnings, harms } = await callApps<Response>('ApplyApp', dryRun, signal);
      if (name && app !== name) return { errors: [atKey(file, 'app', `this is the file of ${name}, not of ${app}`)] };
      // The node accepts an unchanged file at any version, so that an apply can be repeated.
      if (!name && unchanged)
        return { errors: [atKey(file, 'app', `the app ${app} already exists; choose another name`)] };
      const apply = (expectedVersion: number, message: string) =>
        callApps<Response>('ApplyApp', { ...request, expectedVersion, message, confirm: !!harms?.length });
      return { errors: [], warnings: warnings?.map(note), harms, changes, apply, storesMessage: true };
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.details.reason === 'VERSION_CONFLICT') return { errors: [atKey(file, 'app', error.message)] };
      if (error.details.reason === 'ENDPOINT_REFUSED') return { errors: [atKey(file, 'endpoints', error.message)] };
      if (error.details.reason !== 'INVALID_APP') throw error;
      const errors = error.details.fieldViolations?.map((v) => note(`${v.field}: ${v.description}`));
      return { errors: errors ?? [{ message: error.message }] };
    }
  };

const atKey = ({ source }: File, key: string, message: string): Note => ({
  line: source.split('\n').findIndex((line) => line.startsWith(`${key}:`)) + 1 || undefined,
  message,
});

const originOf = ({ number, applyTime, author, authorName, message }: AppVersion): Origin => ({
  version: number,
  time: applyTime,
  author,
  authorName,
  message,
});

export const appRevision = (version: AppVersion): Revision => ({
  ...originOf(version),
  source: withLF(version.source ?? ''),
  scripts: scriptsOf(version.spec),
});

export const appVersions = ({ name, history = [], active, pending }: App): Applied[] =>
  history
    .map(originOf)
    .reverse()
    .map((origin) => ({
      ...origin,
      status: origin.version === active?.number ? 'active' : origin.version === pending?.number ? 'pending' : undefined,
      async load(signal) {
        const { version } = await callApps<{ version: AppVersion }>(
          'GetAppVersion',
          { app: name, version: origin.version },
          signal,
        );
        const files = version.spec?.models?.filter((m) => m.digest).map((m) => ({ path: m.file, digest: m.digest }));
        return { ...appRevision(version), files, restores: origin.version };
      },
    }));

/** Returns the changes that discard stored values. A feature under a new name keeps them. */
export function discarding(changes: Change[]): Change[] {
  const identity = (c: Change) => `${c.item} ${c.name.split('.')[0]} ${c.detail}`;
  const kept = new Set(changes.filter((c) => c.action !== 'remove' && !c.backfill).map(identity));
  return changes
    .filter((c) => c.item === 'feature' || c.item === 'label')
    .filter((c) => (c.action === 'remove' ? !kept.has(identity(c)) : c.action === 'change' && c.backfill));
}

export const policyGrain = 'granary.policy/fraud';

export async function policyFile(signal: AbortSignal, atSeq?: Int64) {
  const message = { grain: policyGrain, type: 'GetPolicyFile', json: {}, atSeq, format: 'STATE_FORMAT_JSON' };
  type Response = { seq?: Int64; json: { version?: Int64; source: string } };
  const { seq = '0', json } = await call<Response>('GrainService/Query', message, signal);
  return { seq, version: Number(json.version ?? 0), source: json.source };
}

export const checkPolicy: Check = async ({ source }, signal) => {
  type Response = { policy?: object; error?: string; warnings?: string[] };
  const { policy = {}, error, warnings } = await query<Response>(policyGrain, 'CheckPolicyFile', { source }, signal);
  if (error) return { errors: [note(error)] };
  const id = newEventId();
  async function apply(expectedVersion: number) {
    const json = { policy, expectedVersion };
    const event = { grain: policyGrain, type: 'ReplacePolicy', id: `${id}-${expectedVersion}`, json };
    return (await call<{ json: { version: Int64 } }>('EventService/Ask', { event })).json;
  }
  return { errors: [], warnings: warnings?.map(note), apply };
};

/** Lists the policies among the grain's latest records, up to one that is known. Version 0 is the default policy. */
export async function policyVersions(newest: { seq: Int64; version: number }, signal: AbortSignal): Promise<Applied[]> {
  const { records } = await history(policyGrain, { newestFirst: true, format: 'STATE_FORMAT_PROTOBUF' }, signal);
  const applied = records.filter((r) => r.outcome === 'RECORD_OUTCOME_FOLDED' && BigInt(r.seq) <= BigInt(newest.seq));
  const all = applied.length === newest.version ? [...applied, { seq: '0', time: undefined }] : applied;
  return all.map(({ seq, time }, i) => ({
    version: newest.version - i,
    time,
    status: i === 0 ? 'active' : time ? undefined : 'default',
    load: (signal) => policyFile(signal, seq),
  }));
}
