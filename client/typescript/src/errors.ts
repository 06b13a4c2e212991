/** A failed call. Match on the class or on `reason`; messages may change. */
export class GranaryError extends Error {
  /** The gRPC status code, such as "UNAVAILABLE". */
  code = 'UNKNOWN';
  /** The stable cause, such as "UNKNOWN_APP". */
  reason: string;
  metadata: Record<string, string> = {};
  /** The delay after which the node suggests a retry. */
  retryAfterMs?: number;
  /** For a write: the error of each item that is not known to be stored, by its index in the input. */
  failures = new Map<number, GranaryError>();
  /** For a write: repeat the same call with this key, and its items still count once. */
  idempotencyKey?: string;

  constructor(message: string, reason = '', options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    this.reason = reason;
    Object.defineProperty(this, 'failures', { enumerable: false }); // too long for a log
  }

  /** For "KEY_OVERLOADED": the entity, or the type of actor, whose key takes more than its share of a node. */
  get overloaded(): string | undefined {
    return this.reason === 'KEY_OVERLOADED' ? (this.metadata.entity ?? this.metadata.actor) : undefined;
  }
}

/** The request is invalid. */
export class InvalidArgument extends GranaryError {
  override code = 'INVALID_ARGUMENT';
}

/** The timeout passed. A write may still take effect. */
export class DeadlineExceeded extends GranaryError {
  override code = 'DEADLINE_EXCEEDED';
}

/** Something that the request names does not exist. */
export class NotFound extends GranaryError {
  override code = 'NOT_FOUND';
}

/** An id was used before with another body. */
export class AlreadyExists extends GranaryError {
  override code = 'ALREADY_EXISTS';
}

/** The credential lacks a role. */
export class PermissionDenied extends GranaryError {
  override code = 'PERMISSION_DENIED';
}

/** The cluster is overloaded, or a limit was exceeded. An earlier attempt of a write may still take effect. */
export class ResourceExhausted extends GranaryError {
  override code = 'RESOURCE_EXHAUSTED';
}

/** The request cannot succeed in the current state, for example because a handler rejected it. */
export class FailedPrecondition extends GranaryError {
  override code = 'FAILED_PRECONDITION';
}

/** A concurrent change interrupted the call. Run it again. */
export class Aborted extends GranaryError {
  override code = 'ABORTED';
}

/** The requested history is not available. */
export class OutOfRange extends GranaryError {
  override code = 'OUT_OF_RANGE';
}

/** A handler or the node failed. */
export class Internal extends GranaryError {
  override code = 'INTERNAL';
}

/** No node could serve the call. A write may still take effect. */
export class Unavailable extends GranaryError {
  override code = 'UNAVAILABLE';
}

/** The credential or the TLS handshake was refused. */
export class Unauthenticated extends GranaryError {
  override code = 'UNAUTHENTICATED';
}
