import { detached } from '../../../core/base/async-context.ts'
import { exactJson, parseExactJson } from '../../../core/base/exact-json.ts'
import type { AnyState } from '../actor-kind.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { Activation } from './activation.ts'

interface Unpacked {
  readonly json: string
  readonly state: AnyState
}

/** A larger state takes too long to parse for a call. */
const packedBytesMax = 16 * 1024
/** Short enough for the objects to die in the young generation. */
const delayMs = 100
/** An actor that is called again within so many ticks is busy. It stays unpacked until it has been idle for `idle`. */
const ticks = { busy: 2, idle: 10 }
const packsPerTickMax = 1_000

/**
 * Keeps the state of a seldom called actor as one JSON text. A full garbage collection stalls a host in proportion to its objects.
 * A method sees no difference from an actor that has slept. One with `memory` is left alone, since that may point into its state.
 */
export class Packer {
  readonly #parts: ActorParts
  readonly #busy = new Set<Activation>()
  readonly #due: (readonly [Activation, Unpacked | undefined])[] = []

  constructor(parts: ActorParts) {
    this.#parts = parts
  }

  packSoon(actor: Activation, unpacked?: Unpacked): void {
    if (actor.memory !== undefined || this.#due.push([actor, unpacked]) > 1) return
    detached(() =>
      this.#parts.world.timers.after(delayMs, () => {
        for (const each of this.#due.splice(0)) this.#pack(...each)
      }),
    )
  }

  /** Call it before a method runs. */
  unpack(actor: Activation): void {
    const json = actor.packed
    if (json === undefined) return
    actor.state = this.stateOf(actor)
    actor.packed = undefined
    if (actor.usedTick - actor.packedTick <= ticks.busy) this.#busy.add(actor)
    else this.packSoon(actor, { json, state: actor.state })
  }

  stateOf({ packed, state }: Activation): AnyState {
    if (packed === undefined) return state
    return Object.freeze(Object.assign({}, state, deeplyFrozen(parseExactJson(packed))))
  }

  tick(tick: number): void {
    let left = packsPerTickMax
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

  #pack(actor: Activation, unpacked?: Unpacked): void {
    if (actor.phase === 'running') this.#busy.add(actor)
    if (actor.phase !== 'idle' || actor.packed !== undefined) return
    actor.packed = unpacked?.state === actor.state ? unpacked.json : this.#jsonOf(actor)
    if (actor.packed === undefined) return
    actor.packedTick = actor.usedTick
    actor.state = this.#parts.kind.defaults
  }

  /** `undefined` if the state is not worth packing. */
  #jsonOf(actor: Activation): string | undefined {
    const { defaults } = this.#parts.kind
    const changed: Record<string, unknown> = {}
    let hasObjects = false
    for (const part in defaults) {
      if (actor.state[part] === defaults[part]) continue
      changed[part] = actor.state[part]
      hasObjects ||= typeof changed[part] === 'object'
    }
    if (!hasObjects) return undefined
    try {
      const json = exactJson(changed, 'dated')
      // Counting the bytes also joins the pieces in which V8 has built the text.
      return Buffer.byteLength(json) > packedBytesMax ? undefined : json
    } catch {
      // The program has changed the inside of a value that it froze itself. Its next `set` of that value reports it.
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
