import { prefixRange } from '../../../core/base/bytes.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { QueueCounts } from '../queue-figures.ts'
import type { QueueLink } from '../queue-link.ts'

interface OldWorkers {
  readonly count: number
  readonly perSecond?: QueueCounts | undefined
}

/** Workers of version 0.1.0, and the rates that they report. */
export async function oldWorkersOf({ store, keys }: QueueLink, call: CallOptions): Promise<OldWorkers> {
  const { count } = await store.range({ ...prefixRange(`${keys.prefix}workers/`), countOnly: true }, call)
  const [figures] = count === 0 ? [] : (await store.range({ key: `${keys.prefix}figures` }, call)).kvs
  return { count, perSecond: figures && recordIn<Pick<OldWorkers, 'perSecond'>>(figures).perSecond }
}
