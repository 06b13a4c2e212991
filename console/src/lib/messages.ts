// The parts of the API's messages that the console reads. JSON omits default values, and writes 64-bit integers as
// strings. Convert those with BigInt, and with Number only to draw them.

export type Int64 = string;
export type Json = null | boolean | number | string | Json[] | JsonObject;
export type JsonObject = { [key: string]: Json };

export interface Paged {
  nextPageToken?: string;
}

export interface ClusterStatus {
  health: string;
  sentence: string;
  clusterName?: string;
  nodeId: Int64;
  version?: string;
  failuresSurvived?: number;
  nodes?: number;
  nodesUp?: number;
  shards?: number;
  shardsLed?: number;
  shardsUnderReplicated?: number;
  shardsUnavailable?: number;
  moves?: number;
  warnings?: Warning[];
}

export interface Warning {
  condition: string;
  subject?: string;
  message: string;
  remedy?: string;
}

export interface ShardLoad {
  eventsPerSecond?: number;
  turnsPerSecond?: number;
  queuedEvents?: Int64;
  commitP99Seconds?: number;
}

export interface Node {
  id: Int64;
  name?: string;
  apiAddress?: string;
  zone?: string;
  status: string;
  drain?: string;
  cordoned?: boolean;
  shardsHeld?: number;
  shardsLed?: number;
  load?: { cpu?: number; memoryBytes?: Int64; diskBytes?: Int64; refusesEvents?: boolean; work?: ShardLoad };
}

export interface Shard {
  id: Int64;
  leader?: Int64;
  appliedIndex?: Int64;
  replicas?: { node: Int64; role: string; lag?: Int64 }[];
  moves?: { node: Int64; what: string; bytesDone?: Int64; bytesTotal?: Int64 }[];
  unavailable?: string;
  underReplicated?: boolean;
  load?: ShardLoad;
}

export interface MessageType {
  name: string;
  example?: string;
  adminOnly?: boolean;
}

export interface Kind {
  name: string;
  description?: string;
  state?: string;
  /** How long its grains remember an event's id, as in "86400s". */
  idWindow: string;
  events?: MessageType[];
  queries?: MessageType[];
  streams?: string[];
}

export interface Typed {
  type: string;
  payload?: JsonObject;
}

export interface Effect {
  send?: Typed & { grain: string };
  publish?: Typed & { stream: string };
  remind?: Typed & { due: string };
  answer?: Typed & { grain: string; seq: Int64 };
  cancel?: { id: Int64 };
  defer?: object;
}

export interface HistoryRecord extends Partial<Typed> {
  seq: Int64;
  position: string;
  time: string;
  eventTime?: string;
  id?: string;
  source?: string;
  sender?: string;
  cause?: string;
  reminder?: Int64;
  headers?: Record<string, string>;
  outcome: string;
  reason?: string;
  effects?: Effect[];
  reply?: Typed;
  value?: Typed;
}

export interface Result {
  seq?: Int64;
  duplicate?: boolean;
  status?: { code?: number; message?: string };
}

export interface StreamMessage {
  id: string;
  time: string;
  key?: string;
  grain?: string;
  type?: string;
  json?: Json;
  data?: string;
  headers?: Record<string, string>;
  tombstone?: boolean;
}

export interface Payment {
  transactionId: string;
  merchant?: string;
  amountCents?: Int64;
  currency?: string;
}
