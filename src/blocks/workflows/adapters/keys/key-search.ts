import { prefixRange } from '../../../../core/base/bytes.ts'
import { readKeys, recordIn } from '../../../../core/block/key-operations.ts'
import { keySegment, nameOfSegment } from '../../../../core/block/names.ts'
import type { CallOptions, Store } from '../../../../core/contracts/store.ts'
import { storedSegments } from '../../../../core/messages/stored-names.ts'
import { isFailure, placeOf } from '../../model/run-record.ts'
import type {
  FoundRun,
  OpenCounts,
  OpenRuns,
  RunCounts,
  RunPage,
  RunQuery,
  RunSearch,
} from '../../storage/run-search.ts'
import { KeyPage } from './key-pages.ts'
import { readHeads } from './paged-run.ts'
import { countRuns } from './run-counts.ts'
import { keys, lateCancelOf } from './run-keys.ts'
import { endedEntriesByExpiry, indexUpkeep } from './state-index.ts'
import { countParked, fewRuns, readUnfinished, summarizeUnfinished } from './unfinished.ts'
import { inRounds } from '../../../../core/base/in-rounds.ts'

/** Until the lists are built, one sweep repairs this many pages. */
const maxFirstPages = 4
const tidyMs = { first: 60_000, every: 600_000 }
const placePrefixes = { open: keys.open, ended: keys.ended }

/** The operators' listings of the runs that are stored in keys. */
export class KeySearch implements RunSearch {
  readonly #store: Store
  #tidyAtMs: number | undefined

  constructor(store: Store) {
    this.#store = store
  }

  async page(query: RunQuery, call: CallOptions): Promise<RunPage> {
    return await new KeyPage(this.#store, query, call).read()
  }

  async counts(call: CallOptions): Promise<RunCounts[]> {
    const segments = (await this.#segments(call)).sort()
    return await inRounds(segments, (segment) => countRuns(this.#store, segment, call))
  }

  /** This reads two ranges of keys for each workflow name. */
  async byId(prefix: string, limit: number, call: CallOptions): Promise<FoundRun[]> {
    const idPrefix = keySegment('prefix', prefix)
    const found: { readonly key: string; readonly path: string }[] = []
    for (const name of await this.#segments(call))
      for (const place of Object.values(placePrefixes)) {
        const range = {
          ...prefixRange(`${place}${name}/${idPrefix}`),
          limit,
          keysOnly: true,
          skipCount: true,
        }
        for (const { key } of (await this.#store.range(range, call)).kvs)
          found.push({ key, path: key.slice(place.length) })
      }
    const best = found.sort((a, b) => placeOf(a.path).id.length - placeOf(b.path).id.length).slice(0, limit)
    const wanted = best.map(({ key }) => key)
    return (await readHeads(this.#store, wanted, call)).filter((run) => run !== undefined)
  }

  async names(call: CallOptions): Promise<string[]> {
    return (await this.#segments(call)).map(nameOfSegment)
  }

  unfinished(limit: number, isQuick: boolean, call: CallOptions): Promise<OpenRuns> {
    return (isQuick ? summarizeUnfinished : readUnfinished)(this.#store, limit, call)
  }

  parked(call: CallOptions): Promise<readonly Pick<OpenCounts, 'name' | 'parked'>[]> {
    return countParked(this.#store, call)
  }

  /** Finds the runs by the index's expiry keys, which end in `TIME/STATE/NAME/ID`. */
  async lastFailed(call: CallOptions): Promise<FoundRun[]> {
    const newest = { ...prefixRange(endedEntriesByExpiry), limit: fewRuns, skipCount: true }
    const { kvs } = await this.#store.range({ ...newest, order: 'descending' }, call)
    const paths = new Set(kvs.flatMap(({ key }) => /\/aborted\/([^/]+\/[^/]+)$/.exec(key)?.[1] ?? []))
    const wanted = [...paths].map((path) => keys.ended + path)
    const failed = (await readHeads(this.#store, wanted, call)).flatMap((run) =>
      run && isFailure(run.record) ? run : [],
    )
    const cancelKeys = failed.map(({ record }) => lateCancelOf(record))
    const cancels = cancelKeys.length === 0 ? [] : await readKeys(this.#store, cancelKeys, call)
    return failed.filter((_, i) => cancels[i] === undefined)
  }

  async receipts(prefix: string, limit: number, options?: CallOptions): Promise<object[]> {
    const range = { ...prefixRange(keys.sent + prefix), limit, skipCount: true }
    return (await this.#store.range(range, options)).kvs.map(recordIn<object>)
  }

  /** Repairs the indexes in the background. Any number of processes may do so at once. */
  async sweep(nowMs: number, signal: AbortSignal): Promise<void> {
    let state = await indexUpkeep.sweep(this.#store, nowMs, signal)
    for (let pages = 1; state === 'building' && pages < maxFirstPages; pages++)
      state = await indexUpkeep.sweep(this.#store, nowMs, signal)
    this.#tidyAtMs ??= nowMs + tidyMs.first
    if (state !== 'small' || nowMs < this.#tidyAtMs) return
    this.#tidyAtMs = nowMs + tidyMs.every
    await indexUpkeep.tidy(this.#store, signal)
  }

  /** The names of the workflows that have runs, as they appear in keys. */
  async #segments(call: CallOptions): Promise<string[]> {
    const names = Object.values(placePrefixes).map((prefix) => storedSegments(this.#store, prefix, call))
    return [...new Set((await Promise.all(names)).flat())]
  }
}
