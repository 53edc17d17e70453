import { AlthingError, invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { FenceStamp } from '../../../core/block/fencing.ts'
import { admit, type FenceState, initialFenceState } from './fence-state.ts'
import { checkResource, checkStamp, isToken, maxLive, refusedStamp } from './stamp-check.ts'

/** The name of the HTTP header that carries a fencing stamp. */
export const fenceHeader = 'althing-fence'

/** Returns the HTTP header that carries a fencing stamp to a server that uses `HttpGuard`. */
export function fenceHeaders(stamp: FenceStamp): Record<string, string> {
  checkStamp(stamp)
  return { [fenceHeader]: textOf(stamp) }
}

/** Stores the fencing tokens that a guard has seen. */
export interface FenceMemory {
  /**
   * Atomically checks a stamp against those seen for `resource`, and records it. Returns false, and changes
   * nothing, if it is stale.
   */
  admit(resource: string, stamp: FenceStamp): boolean | Promise<boolean>
}

/** Keeps fencing tokens in memory. A restart forgets them, so use it only for a resource that dies with the process. */
export class ProcessFenceMemory implements FenceMemory {
  readonly #states = new Map<string, FenceState>()
  readonly #maxResources: number

  /**
   * `maxResources` limits the tracked resources, from 1 to 10,000,000 (default 100,000). Beyond it, new
   * resources fail with `overloaded`.
   */
  constructor(options: { readonly maxResources?: number } = {}) {
    assertKnownOptions(options, ['maxResources'])
    this.#maxResources = wholeNumber('maxResources', options.maxResources ?? 100_000, 1, 10_000_000)
  }

  /** Records a lock holder's fencing token for `resource`. Returns false, and changes nothing, if it is stale. */
  admit(resource: string, stamp: FenceStamp): boolean {
    const before = this.#states.get(resource)
    if (before === undefined && this.#states.size >= this.#maxResources) {
      throw refusal(
        'overloaded',
        `the guard already tracks ${this.#maxResources} resources; raise maxResources, or forget deleted ones`,
      )
    }
    const after = admit(before ?? initialFenceState, stamp)
    if (after === undefined) return false
    this.#states.set(resource, after)
    return true
  }

  /** Forgets a resource's tokens. Call it only after the resource is permanently deleted. */
  forget(resource: string): void {
    this.#states.delete(resource)
  }
}

/** The result of checking a request's fencing token. */
export type FenceVerdict =
  | { readonly isAdmitted: true; readonly stamp: FenceStamp }
  | {
      readonly isAdmitted: false
      /** The HTTP status to send: 428 for a missing header, 400 for a malformed one, and 412 for a stale token. */
      readonly status: 400 | 412 | 428
      readonly error: AlthingError
    }

/**
 * Checks fencing tokens on an HTTP server of any framework. Call `check` immediately before changing a
 * resource. The check and the change are not atomic; if they must be, use `PostgresGuard`.
 */
export class HttpGuard {
  readonly #memory: FenceMemory

  constructor(memory: FenceMemory = new ProcessFenceMemory()) {
    this.#memory = memory
  }

  /**
   * Checks the value of a request's {@link fenceHeader}. If the request is not admitted, respond with the
   * verdict's `status`. Rejects only if the token storage fails.
   */
  async check(
    resource: string,
    header: string | readonly string[] | null | undefined,
  ): Promise<FenceVerdict> {
    checkResource(resource)
    if (header === undefined || header === null) return noHeader
    const stamp = parseStamp(header)
    if (stamp === undefined) {
      const error = invalidArgument(fenceHeader, header, "'token=NUMBER' as fenceHeaders makes it")
      return { isAdmitted: false, status: 400, error }
    }
    try {
      if (await this.#memory.admit(resource, stamp)) return { isAdmitted: true, stamp }
    } catch (error) {
      if (!isAlthingError(error, 'stale-token')) throw error
    }
    return { isAdmitted: false, status: 412, error: refusedStamp(resource, stamp) }
  }
}

const noHeader: FenceVerdict = {
  isAdmitted: false,
  status: 428,
  error: refusal('invalid-argument', `the request has no header ${fenceHeader}`),
}

function textOf(stamp: FenceStamp): string {
  if (stamp.kind === undefined) return `token=${stamp.token}`
  if (stamp.kind === 'shared') return `token=${stamp.token};kind=shared`
  return `token=${stamp.token};kind=member;as-of=${stamp.asOf};live=${stamp.live.join(',')}`
}

/** Each live token has up to 16 digits and a comma. The other fields need less than 100 characters. */
const maxHeaderChars = maxLive * 17 + 100

function parseStamp(header: string | readonly string[]): FenceStamp | undefined {
  if (typeof header !== 'string' || header.length > maxHeaderChars) return undefined
  const match = /^token=(\d+)(?:;kind=(?:(shared)|member;as-of=(\d+);live=(\d+(?:,\d+)*)))?$/.exec(header)
  if (match === null) return undefined
  const [, digits, shared, asOfDigits, list] = match
  const token = Number(digits)
  if (!isToken(token)) return undefined
  if (shared !== undefined) return { token, kind: 'shared' }
  if (asOfDigits === undefined || list === undefined) return { token }
  const asOf = Number(asOfDigits)
  const live = list.split(',').map(Number)
  const isSound = isToken(asOf) && live.length <= maxLive && live.every(isToken) && live.includes(token)
  return isSound ? { token, kind: 'member', asOf, live } : undefined
}
