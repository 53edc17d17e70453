import { errorText } from '../../core/base/error-text.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { pause, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import type { Althing } from '../../blocks/althing.ts'
import { deferDisconnect } from './defer-disconnect.ts'
import type { ServerDrain } from './server-drain.ts'

export interface ShutdownReport {
  /** Describes each shutdown step that failed or timed out. They are also logged. */
  readonly problems: readonly string[]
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

/** Without the store, balancers learn of the end from `/readyz` and from refused connections. */
const leaveMs = 2_000
/** After the grace time: for the user's `close` steps together, and again for `althing`. */
const closeMs = 2_000

/** The order of a shutdown. A step that fails or hangs is reported, and the later ones still run. */
export class ShutdownSteps {
  readonly #plan: ShutdownPlan
  readonly #closing = new AbortController()
  /** Fires when the grace time is over. */
  readonly #over = new AbortController()
  readonly #underWay = new Set<string>()
  readonly #problems: string[] = []
  #endMs = Infinity

  constructor(plan: ShutdownPlan) {
    this.#plan = plan
  }

  get closing(): AbortSignal {
    return this.#closing.signal
  }

  /** To be called once. */
  async run(): Promise<ShutdownReport> {
    const { althing, servers, close, graceMs } = this.#plan
    const { world } = althing
    this.#endMs = world.clock.monotonicMs() + graceMs
    const timer = world.timers.after(
      graceMs,
      () => this.hurry(`the grace time of ${graceMs} ms ran out`),
      true,
    )
    await this.#leave()
    this.#closing.abort()
    await untilAborted(this.#finish(), this.#over.signal).catch(() => {})
    timer.cancel()
    this.#over.abort()
    for (const server of servers) server.cut()
    const { borrowed } = althing.raw
    // The last step reports a failure of `althing.close()`.
    const restore = borrowed && deferDisconnect(borrowed, () => althing.close().catch(() => {}))
    await this.#close(close)
    restore?.()
    await this.#close([{ name: 'althing.close()', run: () => althing.close() }])
    return { problems: [...this.#problems] }
  }

  /** Ends the grace time now. */
  hurry(reason: string): void {
    if (this.#over.signal.aborted) return
    const requests = this.#plan.servers.reduce((sum, server) => sum + server.requests, 0)
    const unfinished = [...(requests > 0 ? [`requests (${requests})`] : []), ...this.#underWay]
    this.#report(unfinished.length === 0 ? reason : `${reason}; not finished: ${unfinished.join(', ')}`)
    this.#endMs = 0
    this.#over.abort()
  }

  get #leftMs(): number {
    return Math.max(0, this.#endMs - this.#plan.althing.world.clock.monotonicMs())
  }

  async #leave(): Promise<void> {
    const { althing, servers, delayMs } = this.#plan
    for (const server of servers) server.endKeepAlive()
    const left = this.#attempt({ name: 'althing.leave()', run: () => althing.leave() })
    await settledWithin(althing.world, left, Math.min(leaveMs, (this.#leftMs - delayMs) / 2))
    await pause(althing.world, delayMs, this.#over.signal, true)
  }

  async #finish(): Promise<void> {
    const { althing, servers, drain } = this.#plan
    const { signal } = this.#over
    const requests = Promise.all(servers.map((server) => server.finish(signal)))
    // A request may wait for a job of this process. But one that never ends must leave the jobs their time.
    await settledWithin(althing.world, requests, this.#leftMs / 2)
    if (signal.aborted) return
    const jobs = { name: 'althing.drain()', run: () => althing.drain() }
    await Promise.all([requests, ...[jobs, ...drain].map((step) => this.#attempt(step))])
  }

  async #close(steps: readonly Step[]): Promise<void> {
    const { clock, timers } = this.#plan.althing.world
    const endMs = clock.monotonicMs() + Math.max(closeMs, this.#leftMs)
    for (const step of steps) {
      const isLate = await new Promise<boolean>((resolve) => {
        const timer = timers.after(Math.max(0, endMs - clock.monotonicMs()), () => resolve(true), true)
        void this.#attempt(step).then(() => {
          timer.cancel()
          resolve(false)
        })
      })
      if (isLate) this.#report(`${step.name} did not end in time`)
    }
  }

  async #attempt({ name, run }: Step): Promise<void> {
    this.#underWay.add(name)
    try {
      await run()
    } catch (error) {
      this.#report(`${name} failed: ${errorText(error)}`, error)
    } finally {
      this.#underWay.delete(name)
    }
  }

  #report(problem: string, thrown: unknown = problem): void {
    this.#problems.push(problem)
    logUserError(this.#plan.althing.world, 'error', 'the shutdown was not clean', thrown, { problem })
  }
}
