import { Heap } from '../../src/core/base/heap.ts'
import type { Clock, Random, Timer, Timers } from '../../src/core/contracts/world.ts'

interface Due {
  readonly atMs: number
  readonly rank: number
  run: (() => void) | undefined
}

const epochMs = 1_800_000_000_000
const maxSlackMs = 86_400_000

/** An event loop on virtual time, for any release of Althing. Timers that are due together fire in random order. */
export class VirtualLoop implements Clock, Timers {
  #nowMs = 0
  #hasRealWork = false
  readonly #held = new Set<Promise<void>>()
  readonly #random: Random
  readonly #immediates: (() => void)[] = []
  readonly #timers = new Heap<Due>((a, b) => (a.atMs === b.atMs ? a.rank < b.rank : a.atMs < b.atMs))

  constructor(random: Random) {
    this.#random = random
  }

  monotonicMs(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return epochMs + this.#nowMs
  }

  after(delayMs: number, run: () => void): Timer {
    const due: Due = { atMs: this.#nowMs + Math.ceil(delayMs), rank: this.#random.float(), run }
    this.#timers.push(due)
    return { cancel: () => void (due.run = undefined) }
  }

  immediate(run: () => void): void {
    this.#immediates.push(run)
  }

  /** Sweeps skip rounds as time goes by, so that a program can last for years. */
  upkeep(withinMs: number): Timers {
    const slackMs = (): number => Math.min(this.#nowMs / 4, maxSlackMs)
    return {
      after: (delayMs, run) => this.after(Math.min(withinMs, Math.max(delayMs, slackMs())), run),
      immediate: (run) => this.immediate(run),
    }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.after(ms, resolve))
  }

  /** Nothing more happens in the loop until this work, which takes real time, has ended. */
  waitFor<T>(work: Promise<T>): Promise<T> {
    const end = (): void => void this.#held.delete(ended)
    const ended: Promise<void> = work.then(end, end)
    this.#held.add(ended)
    this.#hasRealWork = true
    return work
  }

  async run<T>(work: Promise<T>, maxTurns = 1_000_000): Promise<T> {
    let isDone = false
    const done = (): void => void (isDone = true)
    work.then(done, done)
    for (let turns = 0; turns < maxTurns; turns++) {
      // From a microtask, this waits for all other microtasks.
      await Promise.resolve()
      await new Promise((resolve) => process.nextTick(resolve))
      // Sockets need their turn, also for the notices that nothing here waits for.
      if (this.#hasRealWork) await new Promise((resolve) => setImmediate(resolve))
      if (this.#held.size > 0) {
        await Promise.all(this.#held)
        continue
      }
      if (isDone) return await work
      const run = this.#immediates.shift()
      if (run !== undefined) run()
      else this.#fire()
    }
    throw new Error('the program neither ends nor comes to rest')
  }

  #fire(): void {
    for (let due = this.#timers.pop(); due !== undefined; due = this.#timers.pop()) {
      if (due.run === undefined) continue
      this.#nowMs = due.atMs
      due.run()
      // As in Node.js, the next timer may fire before the immediates of this one.
      if (this.#timers.peek()?.atMs === due.atMs && this.#random.float() < 0.5)
        this.#immediates.unshift(() => this.#timers.pop()?.run?.())
      return
    }
  }
}
