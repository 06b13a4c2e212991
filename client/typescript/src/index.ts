export type { Actor, Pending } from './actor.js';
export type {
  App,
  Decision,
  Explanation,
  Features,
  Key,
  ListRow,
  RankedItem,
  Ranking,
  RankOptions,
  ReadOptions,
  RetractOptions,
  RetractResult,
  SendOptions,
  SendResult,
} from './app.js';
export { Client, type ClientOptions } from './client.js';
export type { Batch, ConsumeOptions, Message, NackOptions } from './consumer.js';
export { credentialsFromEnv, type Credentials } from './credentials.js';
export * from './errors.js';
export type { Event, Result, TopicMessage } from './events.js';
export { Fallback, type FallbackOptions, type Payment } from './fallback.js';
export type { Json, JsonObject } from './json.js';
export type { CallOptions, WriteOptions } from './options.js';
export type { Column, SqlParameters, SqlValue, Table } from './sql.js';
