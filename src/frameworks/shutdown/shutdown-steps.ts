import { unfinishedText, type UnfinishedWork } from '../../core/block/shutdown-budget.ts'
import { errorText } from '../../core/base/error-text.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { pause, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import type { Althing } from '../../blocks/althing.ts'
import { deferDisconnect } from './defer-disconnect.ts'
import type { ServerDrain } from './server-drain.ts'

export interface ShutdownReport {
  /** Describes each shutdown step that failed or timed out. They are also logged. */
  readonly problems: readonly string[]
  /** The requests, jobs and other work that outlasted the grace period. Absent if there were none. */
  readonly cut?: readonly UnfinishedWork[]
}

export interface Step {
  readonly name: string
  run(): unknown
}

export interface ShutdownPlan {
  readonly althing: Althing
  readonly servers: readonly ServerDrain[]
  readonly drain: readonly Step[]
  readonly close: readonly Step[]
  readonly delayMs: number
  readonly graceMs: number
}

/** The limit for leaving discovery. Without the store, balancers learn from `/readyz` and refused connections. */
const leaveMs = 2_000
/** The extra time after the grace period: once for all of the user's `close` steps, and once for `althing`. */
const closeMs = 2_000
/** The time for the last output of drained work to reach its clients. */
const flushMs = 1_000
const timerSlackMs = 50
const keepsProcessAlive = true
export const incompleteShutdown =
  'graceful shutdown did not complete; work in flight may have been interrupted'

/** Runs a graceful shutdown: leave, drain, close. A step that fails or hangs is reported, and later ones still run. */
export class ShutdownSteps {
  readonly #plan: ShutdownPlan
  readonly #closing = new AbortController()
  /** Fires when the grace time is over. */
  readonly #graceOver = new AbortController()
  readonly #inFlight = new Set<string>()
  readonly #problems: string[] = []
  readonly #unfinished: UnfinishedWork[] = []
  #draining: Promise<void> | undefined
  #endMs = Infinity

  constructor(plan: ShutdownPlan) {
    this.#plan = plan
  }

  get closing(): AbortSignal {
    return this.#closing.signal
  }

  /** Call it only once. */
  async run(): Promise<ShutdownReport> {
    const { althing, servers, close, graceMs } = this.#plan
    const { world } = althing
    this.#endMs = world.clock.monotonicMs() + graceMs
    const onGraceOver = (): void => this.hurry(`the grace time of ${graceMs} ms ran out`)
    const timer = world.timers.after(graceMs, onGraceOver, keepsProcessAlive)
    await this.#leave()
    this.#closing.abort()
    await untilAborted(this.#drainAll(), this.#graceOver.signal).catch(() => {})
    timer.cancel()
    this.#graceOver.abort()
    // The grace period is over, so this returns at once. If a second signal came early, it collects the unfinished
    // work.
    await this.#drainBlocks()
    for (const work of this.#unfinished) this.#report(unfinishedText(work))
    for (const server of servers) server.cut()
    const { borrowed } = althing.raw
    // The last step reports a failure of `althing.close()`.
    const restore = borrowed && deferDisconnect(borrowed, () => althing.close().catch(() => {}))
    await this.#close(close)
    restore?.()
    await this.#close([{ name: 'althing.close()', run: () => althing.close() }])
    return { problems: [...this.#problems], ...(this.#unfinished.length > 0 && { cut: this.#unfinished }) }
  }

  /** Ends the grace time now. */
  hurry(reason: string): void {
    if (this.#graceOver.signal.aborted) return
    const requests = this.#plan.servers.reduce((sum, server) => sum + server.requests, 0)
    const unfinished = [...(requests > 0 ? [`requests (${requests})`] : []), ...this.#inFlight]
    this.#report(unfinished.length === 0 ? reason : `${reason}; not finished: ${unfinished.join(', ')}`)
    const ids = this.#plan.servers.flatMap((server) => server.unanswered)
    if (ids.length > 0) this.#unfinished.push({ block: 'http', name: 'requests', ids })
    this.#endMs = 0
    this.#graceOver.abort()
  }

  get #leftMs(): number {
    return Math.max(0, this.#endMs - this.#plan.althing.world.clock.monotonicMs())
  }

  async #leave(): Promise<void> {
    const { althing, servers, delayMs } = this.#plan
    for (const server of servers) server.endKeepAlive()
    const left = this.#attempt({ name: 'althing.leave()', run: () => althing.leave() })
    await settledWithin(althing.world, left, Math.min(leaveMs, (this.#leftMs - delayMs) / 2))
    await pause(althing.world, delayMs, this.#graceOver.signal, keepsProcessAlive)
  }

  async #drainAll(): Promise<void> {
    const { althing, servers, drain } = this.#plan
    const { signal } = this.#graceOver
    const requests = Promise.all(servers.map((server) => server.finish(signal)))
    // A request may wait for a job of this process. Wait only half the time, so that the jobs can still drain.
    await settledWithin(althing.world, requests, this.#leftMs / 2)
    if (signal.aborted) return
    await Promise.all([this.#drainBlocks(), ...drain.map((step) => this.#attempt(step))])
    // A live stream that is still open may wait for hours, such as for an approval.
    await settledWithin(althing.world, requests, Math.min(flushMs, this.#leftMs / 2))
    for (const server of servers) server.closeResumable()
    await Promise.all([requests, ...servers.map((server) => server.finishPolls(this.#leftMs / 2, signal))])
  }

  #drainBlocks(): Promise<void> {
    const run = async (): Promise<void> => {
      // The signal must come first, so that the report names the reason.
      const grace = Math.ceil(this.#leftMs) + timerSlackMs
      const { unfinished } = await this.#plan.althing.drain({ grace, signal: this.#graceOver.signal })
      this.#unfinished.push(...unfinished)
    }
    this.#draining ??= this.#attempt({ name: 'althing.drain()', run })
    return this.#draining
  }

  async #close(steps: readonly Step[]): Promise<void> {
    const { clock, timers } = this.#plan.althing.world
    const endMs = clock.monotonicMs() + Math.max(closeMs, this.#leftMs)
    for (const step of steps) {
      const isLate = await new Promise<boolean>((resolve) => {
        const timer = timers.after(
          Math.max(0, endMs - clock.monotonicMs()),
          () => resolve(true),
          keepsProcessAlive,
        )
        void this.#attempt(step).then(() => {
          timer.cancel()
          resolve(false)
        })
      })
      if (isLate) this.#report(`${step.name} did not end in time`)
    }
  }

  async #attempt({ name, run }: Step): Promise<void> {
    this.#inFlight.add(name)
    try {
      await run()
    } catch (error) {
      this.#report(`${name} failed: ${errorText(error)}`, error)
    } finally {
      this.#inFlight.delete(name)
    }
  }

  #report(problem: string, thrown: unknown = problem): void {
    this.#problems.push(problem)
    logUserError(this.#plan.althing.world, 'error', incompleteShutdown, thrown, { problem })
  }
}
