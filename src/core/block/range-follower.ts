import { forUpkeep } from '../contracts/beat.ts'
import { anySignal } from '../base/any-signal.ts'
import { detached } from '../base/async-context.ts'
import { Backoff } from '../base/backoff.ts'
import { type ByteString, type KeySpan } from '../base/bytes.ts'
import { isPermanent, loopFailed } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { KeyValue, ReadOptions, Store, WatchBatch } from '../contracts/store.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { readWholeRange } from './range-pages.ts'
import { readOrLastKnown } from './last-known.ts'

export interface RangeFollowerOptions {
  readonly store: Store
  readonly world: Pick<World, 'timers' | 'random' | 'logger' | 'clock'>
  readonly range: KeySpan
  readonly signal: AbortSignal
  /** Called after the first read, and after each change. Changes that arrive together cause one call. */
  readonly onState: (state: RangeState) => void
  /** Called after `onState`, whenever the store answers, with the revision that it confirmed or else 0. */
  readonly onHeard?: (revision: number) => void
  /** Called with one replica's state if the first read found no quorum. It runs at most once, before `onState`. */
  readonly onLastKnown?: (state: RangeState) => void
  /** If true, a denial after the first read is logged and retried. For followers with no caller to reject. */
  readonly survivesDenial?: boolean
  /** Called for each denial that is retried. The local copy is stale until the next `onState`. */
  readonly onDenied?: () => void
  /** See `WatchRequest.progressMs`. */
  readonly progressMs?: number
}

export interface RangeState {
  readonly revision: number
  readonly kvs: ReadonlyMap<ByteString, KeyValue>
  /** The keys that may differ from the previous state. Absent if any key may. */
  readonly changed?: readonly ByteString[]
}

const pauses = { minMs: 100, maxMs: 2_000 }
const minSilenceMs = 5_000

/**
 * Keeps a local copy of a key range up to date: reads it once, then follows its watch. The copy survives an outage,
 * during which it retries for ever, with pauses from 100 ms to 2 s. Resolves when the signal fires. Rejects with
 * `closed` when the store closes, and with any error that a retry cannot fix.
 */
export function followRange(options: RangeFollowerOptions): Promise<void> {
  return detached(() => follow(options))
}

async function follow(options: RangeFollowerOptions): Promise<void> {
  const { store, world, range, signal } = options
  const backoff = new Backoff(world.random, pauses)
  const read = (call: ReadOptions) => readWholeRange(store, range, call)
  const isKnown = ({ revision, kvs }: Awaited<ReturnType<typeof read>>) => revision > 1 || kvs.length > 0
  let { onLastKnown } = options
  let hasRead = false
  while (!signal.aborted) {
    try {
      const first = await (onLastKnown === undefined
        ? read({ signal })
        : readOrLastKnown({ signal }, read, isKnown))
      if (signal.aborted) return
      hasRead = true
      const state = { revision: first.revision, kvs: new Map(first.kvs.map((kv) => [kv.key, kv])) }
      if (!('stale' in first)) {
        onLastKnown = undefined
        backoff.reset()
        await followFrom(state, options)
      } else {
        onLastKnown?.(state)
        onLastKnown = undefined
      }
    } catch (error) {
      if (signal.aborted) return
      if (hasRead && options.survivesDenial === true && isPermanent(error)) options.onDenied?.()
      else if (isAlthingError(error) && !error.retryable && error.code !== 'compacted') throw error
      const message = 'could not watch a range of keys for changes; retrying'
      await loopFailed(world, signal, message, error, { key: range.key })
    }
    await pause(world, backoff.nextMs(), signal)
  }
}

/** Applies the watch's batches to the state that was read first, until the watch ends or goes silent. */
async function followFrom(
  first: { readonly revision: number; readonly kvs: Map<ByteString, KeyValue> },
  options: RangeFollowerOptions,
): Promise<void> {
  const { store, range, signal } = options
  const { kvs } = first
  let answers = 0
  const onHeard = (revision: number): void => {
    answers++
    if (!signal.aborted) options.onHeard?.(revision)
  }
  options.onState(first)
  onHeard(first.revision)
  const watch = store.watch({
    ...range,
    fromRevision: first.revision + 1,
    signal,
    progressMs: options.progressMs,
  })
  const stop = new AbortController()
  const ended = anySignal([signal, stop.signal])
  void probeWhereWatchesAreSilent({ ...options, onHeard }, ended)
  if (options.progressMs !== undefined)
    void untilSilent(options.world, options.progressMs, () => answers, ended).then(() => watch.close())
  try {
    for await (const batch of watch) {
      if (signal.aborted) return
      const changed = applyBatch(kvs, batch)
      const { revision } = batch
      if (changed !== undefined)
        options.onState(changed === 'any' ? { revision, kvs } : { revision, kvs, changed })
      onHeard(revision)
    }
  } finally {
    stop.abort()
    watch.close()
  }
}

/** Resolves when the watch goes silent. Its node may be cut off, and a new read then finds the majority. */
async function untilSilent(
  world: Pick<World, 'timers'>,
  progressMs: number,
  answers: () => number,
  signal: AbortSignal,
): Promise<void> {
  for (let before = -1; answers() > before && !signal.aborted;) {
    before = answers()
    await pause(forUpkeep(world), Math.max(minSilenceMs, 3 * progressMs), signal)
  }
}

/**
 * Pings the store on engines whose watches report progress too rarely. Otherwise a quiet range would look stale. The
 * engine itself must notice a broken watch. Never rejects.
 */
async function probeWhereWatchesAreSilent(options: RangeFollowerOptions, signal: AbortSignal): Promise<void> {
  const { store, world, range, progressMs } = options
  if (progressMs === undefined || (store.capabilities.watchProgressMsMin ?? 0) <= progressMs) return
  for (;;) {
    await pause(forUpkeep(world), progressMs, signal)
    if (signal.aborted) return
    try {
      await store.range({ key: range.key, countOnly: true }, { signal, timeoutMs: progressMs })
      options.onHeard?.(0)
    } catch {
      // The copy then ages, as it should.
    }
  }
}

/** Applies a batch to the copy. Returns the keys that changed, or `undefined` if none did. */
function applyBatch(
  kvs: Map<ByteString, KeyValue>,
  batch: WatchBatch,
): readonly ByteString[] | 'any' | undefined {
  if (batch.kind === 'resync') {
    kvs.clear()
    for (const kv of batch.kvs) kvs.set(kv.key, kv)
    return 'any'
  }
  if (batch.kind !== 'events') return undefined
  const changed: ByteString[] = []
  for (const event of batch.events) {
    changed.push(event.type === 'put' ? event.kv.key : event.key)
    if (event.type === 'put') kvs.set(event.kv.key, event.kv)
    else kvs.delete(event.key)
  }
  return changed.length > 0 ? changed : undefined
}
