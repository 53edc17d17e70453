// Calls that failed together retry together, and can keep their process too busy to reconnect
// (docs/design/leases-and-outages.md#retries-follow-the-stores-pace).
import { listenForAbort } from '../base/listen-for-abort.ts'
import { TokenBucket } from '../base/token-bucket.ts'
import type { Timer, World } from '../contracts/world.ts'

type GateWorld = Pick<World, 'clock' | 'timers'>

const whileFailing = { tokensMax: 100, tokensPerMs: 0.1 }
/** One gate for each world, which may be the user's own object. */
const gates = new WeakMap<GateWorld, RetryGate>()

/** Paces one client's retries of store calls: 100 a second while they fail, and two more for each success. */
export class RetryGate {
  readonly #world: GateWorld
  readonly #tokens = new TokenBucket(whileFailing)
  readonly #waiting = new Set<() => void>()
  #timer: Timer | undefined

  private constructor(world: GateWorld) {
    this.#world = world
  }

  static of(world: GateWorld): RetryGate {
    return gates.getOrInsertComputed(world, () => new RetryGate(world))
  }

  /** Runs one retry when a token is free, or at once when the signal fires. */
  async repeat<T>(call: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const turn = this.#enter(signal)
    if (turn !== undefined) await turn
    const result = await call()
    this.#tokens.add(2)
    this.#admit()
    return result
  }

  #enter(signal: AbortSignal): Promise<void> | undefined {
    if (signal.aborted || (this.#waiting.size === 0 && this.#take() === 0)) return undefined
    return new Promise((resolve) => {
      const go = (): void => {
        unlisten()
        this.#waiting.delete(go)
        resolve()
      }
      const unlisten = listenForAbort(signal, go)
      this.#waiting.add(go)
      if (this.#waiting.size === 1) this.#admit()
    })
  }

  /** Takes a token and returns 0, or returns the time until there is one. */
  #take(): number {
    return this.#tokens.take(this.#world.clock.monotonicMs())
  }

  /** Starts waiting retries while there are tokens, and sets a timer for the rest. */
  #admit(): void {
    this.#timer?.cancel()
    for (const go of this.#waiting) {
      const waitMs = this.#take()
      if (waitMs > 0) {
        this.#timer = this.#world.timers.after(Math.ceil(waitMs), () => this.#admit())
        return
      }
      go()
    }
  }
}
