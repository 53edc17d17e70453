import { byteStringFromText } from '../../../core/base/bytes.ts'
import { LazySignal } from '../../../core/base/lazy-signal.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { formatTraceparent } from '../../../core/contracts/trace-context.ts'
import { currentTrace } from '../../../core/contracts/tracing.ts'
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

/** A trace follows so many tells in a row. Otherwise an actor that keeps telling itself would make it endless. */
const tracedHopsMax = 16

/** What one run of a method sees and changes. The actor takes the changes over only when the method has succeeded. */
export class Turn implements Actor<AnyState, unknown> {
  readonly #cell: Cell
  readonly #rules: TurnRules
  readonly #hops: number
  #state: AnyState
  #write: Write | undefined
  #lost: LazySignal | undefined
  #isOver = false

  constructor(cell: Cell, rules: TurnRules, hops = 0) {
    this.#hops = hops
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
    this.#put('the tell', this.#rules.mailKey(this.#cell, id), this.#withTrace(json))
  }

  /** A tell that fits only without its trace goes without. */
  #withTrace(json: string): string {
    const trace = currentTrace()
    if (trace === undefined || this.#hops >= tracedHopsMax) return json
    const traced = `${json.slice(0, -1)},"traceparent":"${formatTraceparent(trace)}","hops":${this.#hops + 1}}`
    return Buffer.byteLength(traced) <= this.#rules.valueBytesMax ? traced : json
  }

  #put(what: string, key: string, json: string | undefined): void {
    if (this.#lost?.fired !== undefined) throw this.#lost.fired.reason
    if (this.#isOver)
      throw refusal(
        'closed',
        `${what} cannot be stored, because this method of the actor '${this.id}' has ended; await the work`,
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
