import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { malformed } from '../client/protocol.ts'

/** What an operator call may be made with and answer: plain data, as MessagePack carries it. Bytes are `Uint8Array`s. */
export type Plain =
  | null
  | boolean
  | number
  | string
  | Uint8Array
  | readonly Plain[]
  | { readonly [name: string]: Plain | undefined }

/** One call for operators. It checks its argument itself (`invalid-argument`), and its errors carry an outcome where it changes something. */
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

/** Who makes a call. */
export interface Caller {
  /** The name shown in the audit log: a user's, or the address where access control is off. */
  readonly name: string
  readonly remoteAddress: string
  /** Another node hands the call on: it must not be handed on again. */
  readonly isForwarded?: boolean
}

/** The node, for what it does by itself. */
export const itself: Caller = { name: 'cluster', remoteAddress: '' }

/**
 * The calls for operators that a node answers, by name (`member.add`, `backup.begin`): each part of the node registers its own. All of them need the admin
 * right; a name not registered is refused.
 */
export class OperatorCalls {
  readonly #calls = new Map<string, OperatorCall>()
  readonly #unaudited = new Set<string>()

  /** `isAudited` false: the calls are frequent and change no data, so only their refusals reach the audit log. */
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
    if (typeof name !== 'string') throw malformed('operator call')
    const call = this.#calls.get(name)
    if (call === undefined) {
      throw refusal('incompatible-peer', `this node does not support the admin operation ${name}`)
    }
    return call((argument ?? null) as Plain, caller)
  }
}
