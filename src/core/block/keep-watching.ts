import { detached } from '../base/async-context.ts'
import { Backoff } from '../base/backoff.ts'
import { loopFailed } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { KeyRange, Store, WatchBatch } from '../contracts/store.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'

export interface KeepWatchingOptions {
  readonly store: Store
  readonly world: Pick<World, 'timers' | 'random' | 'logger' | 'clock'>
  readonly range: KeyRange
  readonly signal: AbortSignal
  /** The log message for a failed watch, and its fields. */
  readonly failure: string
  readonly subject?: Readonly<Record<string, unknown>>
  /** Where the first watch starts. Default: at the present. */
  readonly fromRevision?: number | undefined
  /** If true, a reopened watch continues after the last batch. Default: it starts afresh, with a `created` batch. */
  readonly resumes?: boolean
  /** Never called after the signal has fired. */
  onBatch(batch: WatchBatch): void
  /** Called for each failure, including `closed`. */
  onError?(error: unknown): void
}

const pauses = { minMs: 100, maxMs: 2_000 }

/** Watches a range, and reopens the watch after failures, until the signal fires or the store closes. Never rejects. */
export function keepWatching(options: KeepWatchingOptions): Promise<void> {
  const { store, world, range, signal, resumes = false } = options
  const backoff = new Backoff(world.random, pauses)
  let { fromRevision } = options
  return detached(async () => {
    while (!signal.aborted) {
      try {
        for await (const batch of store.watch({ ...range, fromRevision, signal })) {
          if (signal.aborted) return
          if (batch.kind !== 'created') backoff.reset()
          if (batch.kind !== 'created' || fromRevision === undefined) fromRevision = batch.revision + 1
          options.onBatch(batch)
        }
      } catch (error) {
        if (signal.aborted) return
        options.onError?.(error)
        if (isAlthingError(error, 'closed')) return
        await loopFailed(world, signal, options.failure, error, options.subject)
      }
      if (!resumes) fromRevision = undefined
      if (!signal.aborted) await pause(world, backoff.nextMs(), signal)
    }
  })
}
