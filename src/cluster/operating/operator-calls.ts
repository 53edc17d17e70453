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

/** The handler of an admin operation. It validates its own argument, and throws `invalid-argument` if that is wrong. */
export type OperatorCall = (argument: Plain, caller: Caller) => Promise<Plain>

/** The idempotent operations. After a lost reply they can be retried, also on another node. */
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

/** Whether a failed call may be retried: it certainly had no effect, or it is idempotent. */
export function mayRepeat(
  name: string,
  { code, outcome }: AlthingError,
  alsoRepeatable: readonly string[] = [],
): boolean {
  return (
    code === 'unavailable' && (outcome === 'none' || repeatable.has(name) || alsoRepeatable.includes(name))
  )
}

/** Whether this is a new node's join. It needs no credentials, since its invitation's secret authorizes it. */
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

/** The caller of the operations that a node makes on its own behalf. */
export const itself: Caller = { name: 'cluster', remoteAddress: '' }

/** The registry of a node's admin operations, such as `member.add`. All require the `admin` permission. */
export class OperatorCalls {
  readonly #calls = new Map<string, OperatorCall>()
  readonly #unaudited = new Set<string>()

  /** Registers operations by name. With `isAudited: false`, only denied calls are written to the audit log. */
  register(calls: Readonly<Record<string, OperatorCall>>, { isAudited = true } = {}): void {
    for (const [name, call] of Object.entries(calls)) {
      this.#calls.set(name, call)
      if (!isAudited) this.#unaudited.add(name)
    }
  }

  isAudited(name: string): boolean {
    return !this.#unaudited.has(name)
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
