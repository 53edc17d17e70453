import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

/** The interval between snapshots, while anyone listens. */
export const liveIntervalMs = 1_000
const minPauseMs = 100

/** Shares one snapshot a second among all consoles, while any listens. A slow listener skips to the newest. */
export class LiveFeed {
  readonly #world: World
  readonly #take: () => Promise<string>
  #listeners = 0
  #isRunning = false
  #isClosed = false
  #timer: Timer | undefined
  #latest: { readonly text: string; readonly atMs: number } | undefined
  #next: PromiseWithResolvers<void> = Promise.withResolvers<void>()

  /** `take` returns a snapshot as the text to send. */
  constructor(world: World, take: () => Promise<string>) {
    this.#world = world
    this.#take = take
  }

  get listeners(): number {
    return this.#listeners
  }

  /** Yields each new snapshot, until the signal fires or the caller stops. */
  async *follow(signal: AbortSignal): AsyncGenerator<string> {
    this.#listeners += 1
    this.#run()
    // The time of the last snapshot that this listener has, or -1. A stale one counts as seen, so that it is not sent.
    let seenMs = this.#isFresh() ? -1 : (this.#latest?.atMs ?? -1)
    try {
      while (!signal.aborted) {
        const latest = this.#latest
        if (latest !== undefined && latest.atMs > seenMs) {
          seenMs = latest.atMs
          yield latest.text
        } else await untilAborted(this.#next.promise, signal).catch(() => {})
      }
    } finally {
      this.#listeners -= 1
    }
  }

  /** Stops taking snapshots. Listeners end by their own signals. */
  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** Whether the latest snapshot is recent enough for a new listener. */
  #isFresh(): boolean {
    return this.#latest !== undefined && this.#world.clock.monotonicMs() - this.#latest.atMs < liveIntervalMs
  }

  #run(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    void this.#takeOne()
  }

  async #takeOne(): Promise<void> {
    const startedMs = this.#world.clock.monotonicMs()
    try {
      const text = await this.#take()
      this.#latest = { text, atMs: this.#world.clock.monotonicMs() }
      const waiters = this.#next
      this.#next = Promise.withResolvers<void>()
      waiters.resolve()
    } catch (error) {
      const message = 'could not collect live data for the console; trying again at the next interval'
      this.#world.logger.log('error', message, { error: String(error) })
    }
    const spentMs = this.#world.clock.monotonicMs() - startedMs
    if (this.#isClosed) return
    this.#timer = this.#world.timers.after(Math.max(minPauseMs, liveIntervalMs - spentMs), () => {
      if (this.#listeners > 0) void this.#takeOne()
      else this.#isRunning = false
    })
  }
}
