import { setTimeout as wait } from 'node:timers/promises'
import { isAlthingError, type Topic } from '../althing.ts'
import type { ServiceContext } from './service.ts'

const retryMs = 1_000

/** The work that services do between requests. It outlasts outages, and ends with the worker. */
export class Background {
  readonly #context: Pick<ServiceContext, 'signal' | 'logError'>
  readonly #running: Promise<void>[] = []

  constructor(context: Pick<ServiceContext, 'signal' | 'logError'>) {
    this.#context = context
  }

  /** Runs `work` again and again, pausing for `pauseMs` after each turn. It gives up only if the engine lacks what the work needs. */
  repeat(work: (signal: AbortSignal) => Promise<unknown>, pauseMs = retryMs): void {
    this.#running.push(this.#repeat(work, pauseMs))
  }

  /** Opens something, and closes it when the worker stops. */
  keepOpen(open: (signal: AbortSignal) => Promise<() => Promise<unknown>>): void {
    this.repeat(async (signal) => {
      const close = await open(signal)
      if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve))
      await close()
    })
  }

  /** Hands on the last `history` messages of a topic with one partition, then each new one. After an outage some come again. */
  follow<Data>(topic: () => Topic<Data>, history: number, take: (data: Data) => void): void {
    this.repeat(async (signal) => {
      const { start = 0, end = 0 } = (await topic().describe({ signal })).partitions[0] ?? {}
      const from = { offsets: { 0: Math.max(start, end - history) } }
      for await (const { data } of topic().read({ from, signal, unreadable: 'skip' })) take(data)
    })
  }

  /** Resolves once all work has ended, after the worker's signal. */
  async ended(): Promise<void> {
    await Promise.all(this.#running)
  }

  async #repeat(work: (signal: AbortSignal) => Promise<unknown>, pauseMs: number): Promise<void> {
    const { logError } = this.#context
    // A signal of its own, as one signal warns of more than ten listeners.
    const signal = AbortSignal.any([this.#context.signal])
    while (!signal.aborted) {
      try {
        await work(signal)
      } catch (error) {
        if (signal.aborted || isAlthingError(error, 'missing-guarantee')) return
        if (!isAlthingError(error) || !(error.retryable || error.code === 'lost')) logError(error)
      }
      await wait(pauseMs, undefined, { signal }).catch(() => {})
    }
  }
}
