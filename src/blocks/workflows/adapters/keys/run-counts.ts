import { prefixRange } from '../../../../core/base/bytes.ts'
import { nameOfSegment } from '../../../../core/block/names.ts'
import type { CallOptions, Store } from '../../../../core/contracts/store.ts'
import { queuedJob } from '../../model/run-record.ts'
import { isInState } from '../../model/run-states.ts'
import type { RunCounts } from '../../storage/run-search.ts'
import { headIn } from './paged-run.ts'
import { keys } from './run-keys.ts'
import { countUnder, fewRuns } from './unfinished.ts'

const indexed = ['compensating', 'failing', 'parked', 'aborted', 'terminated'] as const
const lists = [keys.open, keys.ended, ...indexed.map((state) => `${keys.index}${state}/`)]

/** Counts the runs of one name, given as its key segment. Every engine counts a prefix cheaply, so there is no cap. */
export async function countRuns(store: Store, segment: string, call: CallOptions): Promise<RunCounts> {
  const [open = 0, ended = 0, compensating = 0, failing = 0, parked = 0, aborted = 0, terminated = 0] =
    await countUnder(store, lists, segment, call)
  const counts = {
    name: nameOfSegment(segment),
    ...{ running: Math.max(0, open - compensating), failing, parked, compensating },
    ...{ completed: Math.max(0, ended - aborted - terminated), aborted, terminated },
    capped: [],
  }
  if (open > fewRuns) return counts
  // Only the records show which runs are queued. They are also exact in a small store, whose index is not repaired.
  const few = { ...prefixRange(`${keys.open}${segment}/`), limit: fewRuns, skipCount: true }
  const { kvs = [], more = false } = open === 0 ? {} : await store.range(few, call)
  if (more) return counts
  const records = kvs.map((kv) => headIn(kv).record)
  for (const state of ['running', 'failing', 'parked', 'compensating'] as const)
    counts[state] = records.filter((record) => isInState(record, state)).length
  return { ...counts, queued: records.filter(({ dispatch }) => dispatch.job === queuedJob).length }
}
