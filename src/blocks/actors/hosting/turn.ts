import { byteStringFromText } from '../../../core/base/bytes.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { unchangedJson } from '../../../core/contracts/values.ts'
import { checkedName } from '../../../core/block/names.ts'
import type { MailRecord } from '../actor-keys.ts'
import { type ActorKind, type AnyState, frozenJson } from '../actor-kind.ts'
import type { Actor } from '../actor-types.ts'
import { messageJson } from '../wire.ts'
import type { Cell } from './cell.ts'
import { Write } from './write.ts'

export interface TurnRules {
  readonly kind: ActorKind
  readonly valueBytesMax: number
  /** A new key for a tell. The keys of one sender grow. */
  mailKey(from: Cell, to: string): string
}

/** What one run of a method sees and changes. The actor takes the changes over only when the method has succeeded. */
export class Turn implements Actor<AnyState, unknown> {
  readonly #cell: Cell
  readonly #rules: TurnRules
  #state: AnyState
  #write: Write | undefined
  #lost: LazySignal | undefined
  #isOver = false

  constructor(cell: Cell, rules: TurnRules) {
    this.#cell = cell
    this.#rules = rules
    this.#state = cell.state
  }

  /** Static, to keep it out of the methods' reach. Returns the changes, if there are any. */
  static end(turn: Turn): Write | undefined {
    turn.#isOver = true
    return turn.#write
  }

  static lose(turn: Turn, why: string): void {
    turn.#lost ??= new LazySignal()
    turn.#lost.abort(refusal('lost', `the changes of this method of '${turn.id}' are discarded: ${why}`))
  }

  get lost(): AbortSignal {
    this.#lost ??= new LazySignal()
    return this.#lost.signal
  }

  get id(): string {
    return this.#cell.id
  }

  get token(): number {
    return this.#cell.partition.token
  }

  get state(): AnyState {
    return this.#state
  }

  get memory(): unknown {
    return this.#cell.memory
  }

  set(part: string, value: unknown): void {
    const { parts, defaults, watched } = this.#rules.kind
    const start = parts.get(part)
    if (start === undefined) throw invalidArgument('part', part, `one of ${[...parts.keys()].join(', ')}`)
    const json = value === undefined ? undefined : unchangedJson(part, frozenJson(part, value))
    this.#put(`the part '${part}'`, start + byteStringFromText(this.id), json)
    if (watched.includes(part)) (this.#write as Write).isWatched = true
    const state = { ...this.#state }
    state[part] = value === undefined ? defaults[part] : value
    this.#state = Object.freeze(state)
  }

  tell(id: string, method: string, input?: unknown): void {
    checkedName('id', id)
    this.#rules.kind.assertMethod(method)
    const json = messageJson('input', { id, method, input } satisfies MailRecord)
    this.#put('the tell', this.#rules.mailKey(this.#cell, id), json)
  }

  #put(what: string, key: string, json: string | undefined): void {
    if (this.#lost?.fired !== undefined) throw this.#lost.fired.reason
    if (this.#isOver)
      throw refusal(
        'closed',
        `the method of '${this.id}' has ended, so ${what} cannot be stored; await the work`,
      )
    const value = json === undefined ? undefined : Buffer.from(json)
    const { valueBytesMax } = this.#rules
    if (value !== undefined && value.length > valueBytesMax)
      throw refusal(
        'too-large',
        `${what} has ${value.length} bytes, but at most ${valueBytesMax} are allowed`,
      )
    this.#write ??= new Write(this.#cell)
    this.#write.put(key, value)
  }
}
