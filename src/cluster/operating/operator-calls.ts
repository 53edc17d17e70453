import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { malformed } from '../client/protocol.ts'

/** The argument or result of an admin operation: plain data that MessagePack can encode. */
export type Plain =
  | null
  | boolean
  | number
  | string
  | Uint8Array
  | readonly Plain[]
  | { readonly [name: string]: Plain | undefined }

/**
 * The handler of an admin operation. It validates its own argument, and throws `invalid-argument` if that is
 * wrong.
 */
export type OperatorCall = (argument: Plain, caller: Caller) => Promise<Plain>

/** Calls that, made twice, do and answer the same as made once: whoever lost the answer may ask again, and somebody else. */
const repeatable: ReadonlySet<string> = new Set([
  'member.list',
  'member.promote',
  'member.remove',
  'member.updateAddress',
  'group.list',
  'group.move',
  'group.unpin',
  'group.leadFrom',
])

/** Whether a call that failed so may be made again: surely nothing was done, or doing it twice is as good. */
export function mayRepeat(
  name: string,
  { code, outcome }: AlthingError,
  more: readonly string[] = [],
): boolean {
  return code === 'unavailable' && (outcome === 'none' || repeatable.has(name) || more.includes(name))
}

/** Whether this is the call of a node that the cluster does not know yet. Anybody may make it: the secret of an invitation decides. */
export function isByInvitation(name: string): boolean {
  return name === 'member.join'
}

/** The caller of an admin operation. */
export interface Caller {
  /** The name shown in the audit log: a user's, or the address where access control is off. */
  readonly name: string
  readonly remoteAddress: string
  /** Whether another node forwarded the call, in which case it must not be forwarded again. */
  readonly isForwarded?: boolean
}

/** The node, for what it does by itself. */
export const itself: Caller = { name: 'cluster', remoteAddress: '' }

/** The registry of a node's admin operations, such as `member.add`. All require the `admin` permission. */
export class OperatorCalls {
  readonly #calls = new Map<string, OperatorCall>()
  readonly #unaudited = new Set<string>()

  /**
   * Registers operations by name. With `isAudited: false`, only denied calls are written to the audit log.
   */
  register(calls: Readonly<Record<string, OperatorCall>>, { isAudited = true } = {}): void {
    for (const [name, call] of Object.entries(calls)) {
      this.#calls.set(name, call)
      if (!isAudited) this.#unaudited.add(name)
    }
  }

  isAudited(name: string): boolean {
    return !this.#unaudited.has(name)
  }

  get names(): readonly string[] {
    return [...this.#calls.keys()].sort()
  }

  async call(body: unknown, caller: Caller): Promise<Plain> {
    const [name, argument] = Array.isArray(body) ? (body as unknown[]) : []
    if (typeof name !== 'string') throw malformed('admin request')
    const call = this.#calls.get(name)
    if (call === undefined) {
      throw refusal('incompatible-peer', `this node does not support the admin operation ${name}`)
    }
    return call((argument ?? null) as Plain, caller)
  }
}
