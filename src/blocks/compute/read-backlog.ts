import { prefixRange } from '../../core/base/bytes.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import type { CallOptions, KeyValue, Store, Watch } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { keys } from './compute-keys.ts'
import type { TaskRecord } from './records.ts'
import type { Backlog } from './scheduling/backlog.ts'

const catchUpMs = 2_000

// Reads the scheduler's summary of a large backlog, and updates its counts by replaying the writes since. Returns
// `undefined` if there is no usable summary, in which case the caller must read all tasks.
export async function readBacklog(
  store: Store,
  world: World,
  options: CallOptions,
): Promise<Backlog | undefined> {
  // Only a progress report shows that a watch has caught up.
  if ((store.capabilities.watchProgressMsMin ?? 0) > catchUpMs || world.clock.isFake) return undefined
  const { kvs, revision } = await store.range({ key: keys.backlog }, options)
  if (kvs[0] === undefined) return undefined
  const backlog = recordIn<Backlog>(kvs[0])
  const [scheduler] = (await store.range({ key: keys.scheduler }, options)).kvs
  if (backlog.token !== scheduler?.createRevision) return undefined
  // The only write since the summary's revision is the summary itself.
  if (revision === backlog.revision + 1) return { ...backlog, revision }
  const since = { fromRevision: backlog.revision + 1, previous: true, progressMs: 10 }
  const watch = store.watch({ ...prefixRange(keys.live), ...since, signal: options.signal })
  const timer = world.timers.after(catchUpMs, () => watch.close())
  try {
    return await advance(backlog, watch, revision)
  } finally {
    timer.cancel()
    watch.close()
  }
}

async function advance(backlog: Backlog, watch: Watch, revision: number): Promise<Backlog | undefined> {
  const totals = new Map(backlog.totals)
  const count = (kv: KeyValue | undefined, change: number): void => {
    if (kv?.key.startsWith(keys.tasks) !== true) return
    const { tenant } = recordIn<TaskRecord>(kv)
    totals.set(tenant, (totals.get(tenant) ?? 0) + change)
  }
  for await (const batch of watch) {
    if (batch.kind === 'resync') break
    for (const event of batch.kind === 'events' ? batch.events : []) {
      count(event.previous, -1)
      if (event.type === 'put') count(event.kv, 1)
    }
    if (batch.kind !== 'created' && batch.revision >= revision)
      return { ...backlog, revision: batch.revision, totals: [...totals].filter(([, total]) => total > 0) }
  }
  return undefined
}
