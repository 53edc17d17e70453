import { errorText } from '../base/error-text.ts'
import { maskedText } from '../base/masking.ts'
/** Every error code, and whether a retry may succeed. The error reference is generated from these comments. */
export const errorCodes = {
  /**
   * `details.field` names the argument or option that is not allowed.
   * Remedy: Correct the call as the message says.
   */
  'invalid-argument': { retryable: false },
  /**
   * Your `AbortSignal` has fired.
   * Remedy: Check `outcome` before you write again.
   */
  aborted: { retryable: false },
  /**
   * No answer came within `timeout` (by default 5 seconds, for actors 15, for blobs 30).
   * Remedy: Check `outcome`, then try again.
   */
  timeout: { retryable: true },
  /**
   * There is no leader or quorum, or no node can be reached.
   * Remedy: Retry with backoff. If it lasts, run `althing status`. A node without a quorum still serves
   * `serializable` reads.
   */
  unavailable: { retryable: true },
  /**
   * A limit was reached, such as a queue or a caller's rate. The message names it.
   * Remedy: Slow down, and retry after `details.retryAfterMs`. A cluster's client waits out rate limits by itself.
   */
  overloaded: { retryable: true },
  /**
   * The client, store, node or lock is closed.
   * Remedy: Open a new one. If your program did not close it, its `closed` promise gives the reason.
   */
  closed: { retryable: false },
  /**
   * A key, value, transaction or message is over the limit in `details`.
   * Remedy: Split it, or store the data elsewhere and pass a reference to it.
   */
  'too-large': { retryable: false },
  /**
   * The revision has been compacted. `details.compactRevision` is the oldest that you can still read.
   * Remedy: Read at the newest revision. Watches do this by themselves.
   */
  compacted: { retryable: false },
  /**
   * The store has not reached the requested revision.
   * Remedy: Use a revision that this store has returned.
   */
  'future-revision': { retryable: false },
  /**
   * The lease has ended or never existed. Its keys are gone.
   * Remedy: Grant a new lease. Another process may already hold what the old one protected.
   */
  'lease-not-found': { retryable: false },
  /**
   * The store remembers each client's recent writes, to recognise retries. It has forgotten this client, so it
   * cannot tell whether this write was already applied.
   * Remedy: Read the data to see whether the change happened. If not, call again.
   */
  'session-expired': { retryable: false },
  /**
   * The fencing token is outdated: the lock or leadership has passed to another holder.
   * Remedy: Stop the work, then acquire it again.
   */
  'stale-token': { retryable: false },
  /**
   * You no longer hold a lock, a leadership or a registration.
   * Remedy: Stop the work, then acquire it again. The `lost` signal tells you earliest.
   */
  lost: { retryable: false },
  /**
   * The awaited work has failed for good: a job is in the dead-letter queue, or a replier threw. The message
   * is its error. `details.reason` says more.
   * Remedy: Replay a dead job once the cause is gone.
   */
  failed: { retryable: false },
  /**
   * The resource exists with other content or another owner, or another process uses the folder.
   * Remedy: Read what is there. For a folder, end the process that the message names.
   */
  conflict: { retryable: false },
  /**
   * Nothing has this name.
   * Remedy: Check the name, or create it first.
   */
  'not-found': { retryable: false },
  /**
   * The engine lacks a guarantee that the block needs. Or the cluster's protocol lacks a capability, and
   * `details` names the protocol and the capability.
   * Remedy: Use another engine, or pass the guarantee's name to `open`, as in `accept: ['fencing']`.
   */
  'missing-guarantee': { retryable: false },
  /**
   * The other side has another version, protocol, PBFT public key or cluster, or is not Althing. Or a message,
   * folder, database or backup is too new for this program.
   * Remedy: Check the address, version and cluster name. If the data is too new, use a newer Althing. The data is
   * intact.
   */
  'incompatible-peer': { retryable: false },
  /**
   * Data is damaged. For a file, the message names the file and the offset. Nothing was skipped or deleted.
   * Remedy: Replace the node, and keep its damaged folder for diagnosis. For a backup, use another one.
   */
  corrupt: { retryable: false },
  /**
   * A disk write failed, so the node has stopped.
   * Remedy: Make room or repair the disk, then start the node again.
   */
  'disk-failed': { retryable: false },
  /**
   * This node has failed and serves nothing more. Other nodes are not affected.
   * Remedy: Fix the `cause` and start the node again.
   */
  'node-failed': { retryable: false },
  /**
   * The caller may not do this.
   * Remedy: Use a token whose role allows it. Keys that begin with the byte 0x00 are for the cluster only.
   */
  'permission-denied': { retryable: false },
  /**
   * The token, password or certificate is missing, wrong or expired.
   * Remedy: Pass a valid token, as the option `token` or in `ALTHING_TOKEN`, never in a URL.
   */
  unauthenticated: { retryable: false },
  /**
   * The store, a shard or the leader's disk is full, or there are too many leases. Reads and deletes still work.
   * Remedy: Ask `althing doctor` which limit it is. Then delete keys, keep less history (`--keep`,
   * `--keep-revisions`), raise the quota (`althing quota 16GiB`), or free disk space. Writes resume by
   * themselves.
   */
  'no-space': { retryable: false },
  /**
   * The node was removed from the cluster, or its data folder was emptied.
   * Remedy: Add it as a new node with an empty folder (`althing member add`). If its old folder is lost, use
   * `althing member replace`.
   */
  'not-member': { retryable: false },
  /**
   * An answer breaks the protocol: a defect of Althing.
   * Remedy: Report it, with the `cause` and the versions of client and server.
   */
  internal: { retryable: false },
} as const satisfies Readonly<Record<string, { readonly retryable: boolean }>>

/** The code of an `AlthingError`. */
export type ErrorCode = keyof typeof errorCodes

/** The fate of a failed write. `'none'`: it is never applied. `'unknown'`: it may have been, or may be later. */
export type Outcome = 'none' | 'unknown'

export interface AlthingErrorOptions {
  /** For a failed write, whether it was not applied (`'none'`) or may have been (`'unknown'`). */
  readonly outcome?: Outcome
  /** The underlying error. */
  readonly cause?: unknown
  /** Overrides the error code's default for whether a retry may succeed. */
  readonly retryable?: boolean
  /** Machine-readable context, such as limits, revisions and names. */
  readonly details?: Readonly<Record<string, unknown>>
}

const brand = Symbol.for('althing.error')

/** Althing's one error class. Recognise it with {@link isAlthingError}, and decide by `code`, not by message. */
export class AlthingError extends Error {
  override readonly name = 'AlthingError'
  readonly [brand] = true
  /** A stable code that identifies the kind of error. */
  readonly code: ErrorCode
  /** Whether a retry may succeed. For writes, check `outcome` first. */
  readonly retryable: boolean
  /** For a failed write: `'none'` if it was not applied, or `'unknown'` if it may have been. */
  readonly outcome: Outcome | undefined
  /** Machine-readable context, such as limits, revisions and names. */
  readonly details: Readonly<Record<string, unknown>> | undefined

  constructor(code: ErrorCode, message: string, options: AlthingErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retryable = options.retryable ?? errorCodes[code].retryable
    this.outcome = options.outcome
    this.details = options.details
  }

  /** Serializes the error. {@link errorFromJson} restores it. */
  toJSON(): ErrorJson {
    return {
      code: this.code,
      message: this.message,
      retryable: this.retryable,
      outcome: this.outcome,
      details: this.details,
    }
  }
}

export interface ErrorJson {
  readonly code: ErrorCode
  readonly message: string
  readonly retryable: boolean
  readonly outcome?: Outcome
  readonly details?: Readonly<Record<string, unknown>>
}

/**
 * Checks for an `AlthingError`, optionally with a given code. Unlike `instanceof`, it works across copies of
 * the package.
 *
 * @example
 * ```ts
 * import { isAlthingError } from 'althing'
 * try {
 *   await althing.store.put('owner', 'ada', { ifRevision: 0 })
 * } catch (error) {
 *   if (!isAlthingError(error, 'conflict')) throw error
 * }
 * ```
 */
export function isAlthingError(error: unknown, code?: ErrorCode): error is AlthingError {
  if (typeof error !== 'object' || error === null || !(brand in error)) return false
  return code === undefined || (error as AlthingError).code === code
}

/** Restores an error from its `toJSON()` form. It tolerates malformed fields. */
export function errorFromJson(json: ErrorJson): AlthingError {
  const { outcome, details, retryable } = json
  const message: unknown = json.message
  const code = Object.hasOwn(errorCodes, json.code) ? json.code : 'internal'
  return new AlthingError(code, String(message), {
    retryable: typeof retryable === 'boolean' ? retryable : errorCodes[code].retryable,
    ...(outcome === 'none' || outcome === 'unknown' ? { outcome } : {}),
    ...(typeof details === 'object' && details !== null ? { details } : {}),
  })
}

/** Returns the same error with the given `outcome`. */
export function withOutcome(error: AlthingError, outcome: Outcome): AlthingError {
  if (error.outcome === outcome) return error
  return new AlthingError(error.code, error.message, {
    outcome,
    cause: error.cause,
    retryable: error.retryable,
    details: error.details,
  })
}

/** A `catch` handler that sets `outcome: 'none'`, for a step that comes before the call's actual change. */
export function unchanged(error: unknown): never {
  throw isAlthingError(error) ? withOutcome(error, 'none') : error
}

/** Creates an error for a call that changed nothing (`outcome: 'none'`). */
export function refusal(
  code: ErrorCode,
  message: string,
  details?: AlthingErrorOptions['details'],
): AlthingError {
  return new AlthingError(code, message, { outcome: 'none', details })
}

export function tooLarge(field: string, bytes: number, limit: number): AlthingError {
  return refusal('too-large', `${field} has ${bytes} bytes, but at most ${limit} are allowed`, {
    field,
    limit,
  })
}

/** Creates a `conflict` that changed nothing and may pass on a retry, such as a lost race with other writers. */
export function retryableConflict(message: string, details?: AlthingErrorOptions['details']): AlthingError {
  return new AlthingError('conflict', message, { outcome: 'none', retryable: true, details })
}

/** Creates a `catch` handler that returns `instead` for errors with this code, and rethrows all others. */
export function ifError<const Value = undefined>(
  code: ErrorCode,
  instead?: Value,
): (error: unknown) => NoInfer<Value> {
  return (error) => {
    if (isAlthingError(error, code)) return instead as Value
    throw error
  }
}

/** Creates an `invalid-argument` error that names the field, the given value and the allowed values. */
export function invalidArgument(field: string, given: unknown, allowed: string): AlthingError {
  // The field's name may come from the user too, so it is cut.
  const name = cut(field)
  return new AlthingError(
    'invalid-argument',
    `${name} is ${cut(maskedText(show(given).slice(0, 4_096)))}, but must be ${allowed}`,
    { outcome: 'none', details: { field: name } },
  )
}

function cut(text: string): string {
  return text.length > 120 ? `${text.slice(0, 117)}...` : text
}

/** Converts any error to an `AlthingError`. Other errors become `internal`, with outcome `unknown`. */
export function asAlthingError(error: unknown): AlthingError {
  if (isAlthingError(error)) return error
  const message = errorText(error)
  return new AlthingError('internal', message, { cause: error, outcome: 'unknown' })
}

function show(value: unknown): string {
  if (typeof value === 'bigint') return `${value}n`
  // JSON would show NaN and Infinity as null.
  if (typeof value === 'number') return String(value)
  try {
    return JSON.stringify(value) ?? String(value)
  } catch {
    // The value is circular or has a getter that throws, so show only its type.
    return Object.prototype.toString.call(value)
  }
}

export function checkFunction(field: string, given: unknown): void {
  if (typeof given !== 'function') throw invalidArgument(field, given, 'a function')
}

/** Rethrows an error from before the commit, with outcome `none`. */
export function throwUnapplied(error: unknown): never {
  throw withOutcome(asAlthingError(error), 'none')
}
