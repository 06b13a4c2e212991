/** Options of every call. */
export interface CallOptions {
  /** Covers all batches, retries and failovers of the call. Without it, each request gets the client's timeout. */
  timeoutMs?: number;
  /** Ends the call with the signal's reason. A write may still take effect. */
  signal?: AbortSignal;
}

/** Options of a call that stores something. */
export interface WriteOptions extends CallOptions {
  /** Makes a repetition of the same call count once. By default it is generated. */
  idempotencyKey?: string;
}
