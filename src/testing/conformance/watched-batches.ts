import { strict as check } from 'node:assert'
import type { ByteString } from '../../core/base/bytes.ts'
import type { Watch, WatchBatch, WatchEvent } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { eventText } from './plain.ts'

/** How long a case waits for something that must happen. Only a failing case waits this long. */
export const waitTimeoutMs = 20_000

/** Collects the batches of a watch in the order of their arrival, for a conformance case to wait for and check. */
export class WatchedBatches {
  readonly batches: WatchBatch[] = []
  /** When each batch arrived, by the monotonic clock. */
  readonly cameAtMs: number[] = []
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #watch: Watch
  readonly #prefix: ByteString
  #state: 'open' | 'ended' | 'failed' = 'open'
  #error: unknown
  #waiting: (() => void)[] = []

  constructor(world: Pick<World, 'clock' | 'timers'>, watch: Watch, prefix: ByteString) {
    this.#world = world
    this.#watch = watch
    this.#prefix = prefix
    void this.#read()
  }

  /** `open` while more may come; `failed` when the iteration has thrown {@link error}. */
  get state(): 'open' | 'ended' | 'failed' {
    return this.#state
  }

  get error(): unknown {
    return this.#error
  }

  get errorCode(): unknown {
    return (this.#error as { code?: unknown } | undefined)?.code
  }

  get events(): readonly WatchEvent[] {
    return this.batches.flatMap((batch) => (batch.kind === 'events' ? batch.events : []))
  }

  /** Each event as one line of text. */
  get lines(): readonly string[] {
    return this.events.map((event) => eventText(event, this.#prefix))
  }

  batchesOf(kind: WatchBatch['kind']): readonly WatchBatch[] {
    return this.batches.filter((batch) => batch.kind === kind)
  }

  close(): void {
    this.#watch.close()
  }

  created(): Promise<void> {
    return this.until('the watch is created', () => this.batchesOf('created').length > 0)
  }

  /** Waits until this many events have arrived. */
  count(events: number): Promise<void> {
    return this.until(`${events} events have come`, () => this.events.length >= events)
  }

  /** Waits for one event for each of these {@link lines}, and checks that the watch has delivered exactly them. */
  async delivers(...lines: readonly string[]): Promise<void> {
    await this.count(lines.length)
    check.deepEqual(this.lines, lines)
  }

  /** Waits until everything up to `revision` has been delivered, by events, progress or a resync. */
  told(revision: number): Promise<void> {
    return this.until(`everything up to revision ${revision} has been delivered`, () =>
      this.batches.some((batch) => batch.kind !== 'created' && batch.revision >= revision),
    )
  }

  ended(): Promise<void> {
    return this.until('the iteration ends', () => this.#state !== 'open', true)
  }

  /** Waits until `isSo` holds. Fails the case after a timeout, or if the watch ends first, unless `mayEnd` is set. */
  async until(what: string, isSo: () => boolean, mayEnd = false): Promise<void> {
    let isLate = false
    const timer = this.#world.timers.after(waitTimeoutMs, () => {
      isLate = true
      this.#changed()
    })
    try {
      while (!isSo()) {
        const came = `; so far: ${this.#shown()}`
        if (!mayEnd)
          check.equal(this.#state, 'open', `${what}, but the watch is over (${this.#error})${came}`)
        check.ok(!isLate, `within ${waitTimeoutMs} ms: ${what}${came}`)
        await new Promise<void>((resolve) => this.#waiting.push(resolve))
      }
    } finally {
      timer.cancel()
    }
  }

  #shown(): string {
    const kinds = this.batches.map(({ kind, revision }) => `${kind} ${revision}`)
    return kinds.length === 0 ? 'nothing' : kinds.slice(-10).join(', ')
  }

  #changed(): void {
    for (const wake of this.#waiting.splice(0)) wake()
  }

  async #read(): Promise<void> {
    try {
      for await (const batch of this.#watch) {
        this.batches.push(batch)
        this.cameAtMs.push(this.#world.clock.monotonicMs())
        this.#changed()
      }
      this.#state = 'ended'
    } catch (error) {
      this.#error = error
      this.#state = 'failed'
    }
    this.#changed()
  }
}
