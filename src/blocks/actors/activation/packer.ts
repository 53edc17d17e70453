// Packs the state of a seldom called actor into one string, because a full garbage collection stalls a host in
// proportion to its objects. To a method, a packed actor looks like one that was unloaded and loaded again. An actor
// with `memory` is never packed, since that may point into its state. A call parses the whole state, since parsing each
// field at its first use would turn plain, frozen state into getters.
import { detached } from '../../../core/base/async-context.ts'
import { exactJson, parseExactJson } from '../../../core/base/exact-json.ts'
import { valueDialects } from '../../../core/contracts/values.ts'
import { type AnyState, frozenJson } from '../actor-kind.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { Activation, Unpacked } from './activation.ts'

/** Separates the fields' JSON texts, none of which contains it. A tab in such a text marks a date or a similar type. */
const separator = '\0'
/** A larger state takes too long to parse for a call. */
const maxPackedBytes = 16 * 1024
/** The wait before packing. It is short enough for the objects to die in V8's young generation. */
const delayMs = 100
/** An actor that is called again within `busy` ticks stays unpacked until it has had no call for `idle` ticks. */
const ticks = { busy: 2, idle: 10 }
const maxPacksPerTick = 1_000

export class Packer {
  readonly #parts: ActorParts
  readonly #fields: readonly string[]
  readonly #busy = new Set<Activation>()
  readonly #due: (readonly [Activation, Unpacked | undefined])[] = []

  constructor(parts: ActorParts) {
    this.#parts = parts
    this.#fields = [...parts.kind.parts.keys()]
  }

  packSoon(actor: Activation, unpacked?: Unpacked): void {
    if (actor.memory !== undefined || this.#due.push([actor, unpacked]) > 1) return
    detached(() =>
      this.#parts.world.timers.after(delayMs, () => {
        for (const each of this.#due.splice(0)) this.#pack(...each)
      }),
    )
  }

  /** Restores `actor.state`. Call it before a method runs. */
  unpack(actor: Activation): void {
    if (actor.packed === undefined) return
    const unpacked = this.#parse(actor.packed)
    actor.state = unpacked.state
    actor.packed = undefined
    if (actor.usedTick - actor.packedTick <= ticks.busy) this.#busy.add(actor)
    else this.packSoon(actor, unpacked)
  }

  stateOf({ packed, state }: Activation): AnyState {
    return packed === undefined ? this.#parts.kind.dates.asStored(state) : this.#parse(packed).state
  }

  tick(tick: number): void {
    let left = maxPacksPerTick
    for (const actor of this.#busy) {
      if (actor.phase !== 'idle' || tick - actor.usedTick < ticks.idle) continue
      this.#busy.delete(actor)
      this.#pack(actor)
      if (--left === 0) return
    }
  }

  forget(actor: Activation): void {
    this.#busy.delete(actor)
  }

  #parse(packed: string): Unpacked {
    const state = { ...this.#parts.kind.initialState() }
    const texts = packed.split(separator)
    texts.forEach((text, index) => {
      if (text === '') return
      const field = this.#fields[index] as string
      const value = parseExactJson(text)
      state[field] = text.includes('\t')
        ? this.#parts.kind.dates.own(frozenJson(field, value))
        : deeplyFrozen(value)
    })
    return { state: Object.freeze(state), texts, packed }
  }

  #pack(actor: Activation, unpacked?: Unpacked): void {
    if (actor.phase === 'running') this.#busy.add(actor)
    if (actor.phase !== 'idle' || actor.packed !== undefined) return
    actor.packed = this.#textOf(this.stateOf(actor), unpacked)
    if (actor.packed === undefined) return
    actor.packedTick = actor.usedTick
    actor.state = this.#parts.kind.defaults
  }

  /** Returns `undefined` if the state is not worth packing. */
  #textOf(state: AnyState, before: Unpacked | undefined): string | undefined {
    if (before?.packed !== undefined && before.state === state) return before.packed
    const { defaults } = this.#parts.kind
    if (!this.#fields.some((field) => state[field] !== defaults[field] && typeof state[field] === 'object'))
      return undefined
    try {
      const texts = this.#fields.map((field, index) => {
        const value = state[field]
        if (value === defaults[field]) return ''
        const text = before?.state[field] === value ? before?.texts[index] : undefined
        return text ?? exactJson(value, valueDialects.internal)
      })
      const packed = texts.join(separator)
      // Counting the bytes also makes V8 flatten the string.
      return Buffer.byteLength(packed) > maxPackedBytes ? undefined : packed
    } catch {
      // The user has changed the inside of a value that they froze themselves. The next `set` of it reports that.
      return undefined
    }
  }
}

function deeplyFrozen<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) for (const each of value) deeplyFrozen(each)
  else for (const name in value) deeplyFrozen(value[name])
  return Object.freeze(value)
}
