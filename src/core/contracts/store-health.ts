// One client's view of its store's health, which every block consults. The engine reports each call and answer. When
// answers stop, a single probe checks the server (docs/design/leases-and-outages.md#one-view-of-the-stores-health).
import { detached } from '../base/async-context.ts'
import { SlotTable } from '../base/slot-table.ts'
import { muteOutage } from './background-failure.ts'
import { AlthingError, isAlthingError } from './errors.ts'
import type { CallOptions, Store } from './store.ts'
import type { Timer, World } from './world.ts'

/**
 * - `slow`: no answer for half a second. Calls still wait, but optional work should go on without the store.
 * - `down`: no answer for the grace period, which is a little less than the calls' timeout. Calls fail at once.
 * - `read-only`: reads are answered, but no write was for the grace period. Writes fail at once.
 */
export type StoreState = 'up' | 'slow' | 'read-only' | 'down'

export interface HealthView {
  readonly state: StoreState
  /** Calls `listener` after each change of the state. It must not throw. Returns a function that stops this. */
  follow(listener: (state: StoreState) => void): () => void
  /** In a known outage, the error for a new call: `unavailable` with the outcome `none`. It names the store. */
  refusal(isWrite: boolean, options?: CallOptions): AlthingError | undefined
}

/** Where an engine's calls find the view. It stays empty unless a client follows the store's health. */
export interface HealthSlot {
  health?: StoreHealth | undefined
  /** Present if the store was down when it was opened. It holds the latest reason. */
  readonly whyDown?: { error: AlthingError | undefined }
}

const isAlwaysSent = Symbol('isAlwaysSent')
/** Spread these into a call's options, and it is sent even in a known outage. */
export const despiteOutage = { [isAlwaysSent]: true } as CallOptions

const alwaysUp: HealthView = { state: 'up', follow: () => () => {}, refusal: () => undefined }

/** Returns a store's health. It is always `up` for `memory:` and `file:`. */
export function healthOf(store: Pick<Store, 'control'>): HealthView {
  return store.control?.healthSlot?.health ?? alwaysUp
}

/** Whether the error means that no server answered. */
export function isUnanswered(error: unknown): error is AlthingError {
  return isAlthingError(error, 'unavailable') || isAlthingError(error, 'timeout')
}

/** Rejects after a moment, so that a loop without a pause of its own does not block the event loop. */
export function refuseSoon(world: Pick<World, 'timers'>, outage: AlthingError): Promise<never> {
  return new Promise((_, reject) => world.timers.after(10, () => reject(outage), true))
}

const tickMs = 250
const slowMs = 500
const minTimeoutMs = 5_000
/** The grace period ends this long before a call's timeout, since an idle client may notice an outage late. */
const marginMs = 750

/** Measures how long the store has not answered: either any call, or any write. */
interface Silence {
  readonly probe: (options: CallOptions) => Promise<unknown>
  readonly probeAfterMs: number
  ms: number
  /** The start of the current tick. Absent while no answer is due. */
  fromMs?: number | undefined
  /** The timer outlasts an answer, so that a busy client needs no timer for each call. */
  timer?: Timer | undefined
  /** True if the timer was set for an earlier silence, and so fires before a whole tick has passed. */
  isTimerEarly?: boolean
  isProbing?: boolean
  /** Asks a waiting call why its attempts fail. `cause` keeps the latest answer. */
  lastError?: (() => AlthingError | undefined) | undefined
  cause?: AlthingError | undefined
}

export class StoreHealth implements HealthView {
  state: StoreState = 'up'
  /** The store's URL without credentials. */
  readonly name: string
  readonly #world: World
  readonly #timeoutMs: number
  readonly #anyCall: Silence
  readonly #writes: Silence
  readonly #listeners = new SlotTable<(state: StoreState) => void>()
  readonly #loggers: readonly World['logger'][]
  #outageSinceMs: number | undefined
  #isClosed = false

  /** `engineLogger`: where the engine reports its own failures, if not to the world's logger. */
  constructor(
    store: Pick<Store, 'range' | 'revokeLease'>,
    world: World,
    options: { name: string; timeoutMs?: number | undefined; engineLogger?: World['logger'] },
  ) {
    this.name = options.name
    this.#world = world
    this.#timeoutMs = Math.max(minTimeoutMs, options.timeoutMs ?? 0)
    this.#loggers = [world.logger, options.engineLogger ?? world.logger]
    const read = (call: CallOptions) => store.range({ key: '/althing/', countOnly: true }, call)
    // No lease has this id. So the call takes the path of a write, and changes nothing.
    const write = (call: CallOptions) => store.revokeLease(Number.MAX_SAFE_INTEGER, call)
    this.#anyCall = { probe: read, probeAfterMs: 0, ms: 0 }
    this.#writes = { probe: write, probeAfterMs: 2 * slowMs, ms: 0 }
  }

  follow(listener: (state: StoreState) => void): () => void {
    const id = this.#listeners.add(listener)
    return () => void this.#listeners.take(id)
  }

  /**
   * See {@link HealthView.refusal}. A call with a longer timeout than the client's wants to wait, and is not refused.
   */
  refusal(isWrite: boolean, options: CallOptions = {}): AlthingError | undefined {
    if (this.state !== 'down' && !(isWrite && this.state === 'read-only')) return undefined
    if (isAlwaysSent in options || (options.timeoutMs ?? 0) > this.#timeoutMs) return undefined
    const { cause } = this.state === 'down' ? this.#anyCall : this.#writes
    const what = this.state === 'down' ? 'is unavailable' : 'takes no writes'
    const message = `the store ${this.name} ${what}: ${cause?.message ?? 'it does not answer'}`
    return new AlthingError('unavailable', message, { outcome: 'none', cause, details: { store: this.name } })
  }

  /** Records that a call has begun. `lastError` returns why its attempts fail. */
  asked(isWrite: boolean, lastError?: () => AlthingError | undefined): void {
    this.#startSilence(this.#anyCall, lastError)
    if (isWrite) this.#startSilence(this.#writes, lastError)
  }

  /** Records an answer from the server, even a refusal. */
  answered(isWrite: boolean): void {
    endSilence(this.#anyCall)
    // A read-only server may answer a write that had nothing to change. So only the probe ends that state.
    if (isWrite && this.state !== 'read-only') endSilence(this.#writes)
    if (this.state !== 'up') this.#updateState()
  }

  /** Starts in the state `down`, without a grace period, because the store could not be opened. */
  startDown(lastError: () => AlthingError | undefined): void {
    this.asked(false, lastError)
    Object.assign(this.#anyCall, { ms: this.#timeoutMs - marginMs, cause: lastError() })
    this.#updateState()
  }

  close(): void {
    this.#isClosed = true
    for (const silence of [this.#anyCall, this.#writes]) {
      endSilence(silence)
      silence.timer?.cancel()
    }
    // Later calls must fail with `closed`.
    this.state = 'up'
    for (const logger of this.#loggers) muteOutage(logger, this, false)
  }

  #startSilence(silence: Silence, lastError: Silence['lastError']): void {
    silence.lastError ??= lastError
    if (silence.fromMs !== undefined || this.#isClosed) return
    silence.fromMs = this.#world.clock.monotonicMs()
    if (silence.timer === undefined) this.#tickAfter(silence, tickMs)
    else silence.isTimerEarly = true
  }

  #tickAfter(silence: Silence, delayMs: number): void {
    silence.isTimerEarly = false
    silence.timer = this.#world.timers.after(delayMs, () => this.#tick(silence))
  }

  /** Adds the elapsed time to a silence, updates the state, and probes the server if the silence is long enough. */
  #tick(silence: Silence): void {
    silence.timer = undefined
    if (silence.fromMs === undefined) return
    const nowMs = this.#world.clock.monotonicMs()
    const elapsedMs = nowMs - silence.fromMs
    if (silence.isTimerEarly === true && elapsedMs < tickMs)
      return this.#tickAfter(silence, tickMs - elapsedMs)
    silence.fromMs = nowMs
    this.#tickAfter(silence, tickMs)
    // While the server answers nothing at all, unanswered writes add no information.
    if (silence === this.#writes && this.#anyCall.ms >= slowMs) return
    // After a pause of this process, timers fire before the answers are read. So a pause counts as one tick.
    silence.ms += elapsedMs < slowMs ? elapsedMs : tickMs
    silence.cause = silence.lastError?.() ?? silence.cause
    this.#updateState()
    if (silence.ms >= silence.probeAfterMs && silence.isProbing !== true)
      void detached(() => this.#probe(silence))
  }

  /** Probes the server. It waits as long as any call, so that a slow server can end an outage. */
  async #probe(silence: Silence): Promise<void> {
    silence.isProbing = true
    silence.lastError = undefined
    const options = { timeoutMs: this.#timeoutMs, ...despiteOutage }
    const result = await silence.probe(options).catch((failure: unknown) => failure)
    silence.isProbing = false
    if (isAlthingError(result, 'closed')) this.close()
    else if (!isUnanswered(result)) {
      endSilence(silence)
      this.answered(false)
    }
  }

  #updateState(): void {
    const graceMs = this.#timeoutMs - marginMs
    let state: StoreState = this.#anyCall.ms >= slowMs ? 'slow' : 'up'
    if (this.#writes.ms >= graceMs) state = 'read-only'
    if (this.#anyCall.ms >= graceMs) state = 'down'
    if (state === this.state) return
    this.state = state
    detached(() => {
      this.#log()
      for (const listener of this.#listeners.values()) listener(state)
    })
  }

  /** Logs the start and the end of an outage. In between, the failures that it causes are muted. */
  #log(): void {
    const { clock, logger } = this.#world
    const outage = this.refusal(true)
    const store = this.name
    const sinceMs = this.#outageSinceMs
    const isDown = outage !== undefined
    const wasDown = sinceMs !== undefined
    if (isDown === wasDown) return
    for (const each of this.#loggers) muteOutage(each, this, isDown)
    this.#outageSinceMs = outage && clock.monotonicMs()
    if (sinceMs === undefined) logger.log('warn', lostText, { store, error: outage?.message })
    else logger.log('warn', backText, { store, refusedForMs: Math.round(clock.monotonicMs() - sinceMs) })
  }
}

const lostText = 'the store is unavailable; calls that need it fail at once until it is back'
const backText = 'the store is back'

function endSilence(silence: Silence): void {
  silence.fromMs = silence.lastError = silence.cause = undefined
  silence.ms = 0
}
