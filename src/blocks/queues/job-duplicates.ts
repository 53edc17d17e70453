// Ids that several calls share, for `queue.debounce` and BullMQ's `deduplication`. A key names the job that owns each id,
// and commits with that job. A job's end does not touch the key, so readers look at the job, and a sweep deletes the key.
import type { KeySpan } from '../../core/base/bytes.ts'
import { deleteKey, recordIn, writtenAt } from '../../core/block/key-operations.ts'
import { keySegment } from '../../core/block/names.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import type { StoredState } from '../../core/contracts/job-store.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { hasEnded } from './job-end.ts'
import type { QueueLink } from './queue-link.ts'

export interface IdOwner {
  readonly job: string
  /** The earlier debounced job that `job` waits for. It still counts if `job` is cancelled. */
  readonly after?: string | undefined
  /** Absent: until the job has ended. */
  readonly untilMs?: number | undefined
}

interface DuplicateRule {
  /** A duplicate replaces the job while that is delayed. */
  readonly replace?: boolean | undefined
  /** A duplicate replaces the job until that starts, and is added afterwards. None is dropped. */
  readonly isLossless?: boolean
  /** A duplicate of an active job is added when that ends. */
  readonly keepLastIfActive?: boolean | undefined
}

type State = StoredState | 'removed'

/** `state` is that of the owner's job, if it exists. */
export function holdsId({ untilMs }: IdOwner, state: State | undefined, nowMs: number): boolean {
  return untilMs === undefined ? isOpen(state) : nowMs < untilMs
}

/** What becomes of a new job. `owner` holds its id, and `earlier` is the owner's job. */
export function fateOf(
  rule: DuplicateRule,
  owner: IdOwner | undefined,
  earlier: { readonly state: State; readonly attempts: number } | undefined,
): 'add' | 'replace' | 'follow' | 'drop' {
  if (owner === undefined) return 'add'
  if (rule.isLossless) return isOpen(earlier?.state) && earlier?.attempts === 0 ? 'replace' : 'add'
  if (rule.replace && earlier?.state === 'delayed') return 'replace'
  return rule.keepLastIfActive && earlier?.state === 'active' ? 'follow' : 'drop'
}

/** Deletes the keys of ids that are free, and whose jobs have ended. Returns whether any key remains. */
export async function sweepOwners(link: QueueLink, range: KeySpan, sparesDead = false): Promise<boolean> {
  const nowMs = link.world.clock.wallMs()
  const page: KeyValue[] = []
  let left = 0
  const sweep = async (kvs: readonly KeyValue[]): Promise<void> => {
    const owners = kvs.map((kv) => recordIn<IdOwner>(kv))
    const ids = new Set(
      owners.flatMap(({ job, after = job }) => [job, after].map((id) => keySegment('id', id))),
    )
    const jobs = await link.jobs.get(link.queue, [...ids])
    const kept = new Set(
      jobs.flatMap((job) =>
        job && (isOpen(job.state) || (sparesDead && job.state === 'dead')) ? job.id : [],
      ),
    )
    const isKept = ({ job, after = job }: IdOwner): boolean =>
      [job, after].some((id) => kept.has(keySegment('id', id)))
    const free = kvs.filter((_, i) => !isKept(owners[i] as IdOwner))
    if (free.length === 0) return
    const compare = free.map(({ key, modRevision }) => writtenAt(key, modRevision))
    const { succeeded } = await link.store.txn({ compare, then: free.map(({ key }) => deleteKey(key)) })
    if (succeeded) left -= free.length
    // One id that was taken again must not keep the others for ever.
    else if (free.length > 1) for (const kv of free) await sweep([kv])
  }
  for await (const kv of keysIn(link.store, range)) {
    left += 1
    const { untilMs = 0 } = recordIn<IdOwner>(kv)
    if (untilMs <= nowMs && page.push(kv) >= link.maxStepJobs) await sweep(page.splice(0))
  }
  if (page.length > 0) await sweep(page)
  return left > 0
}

function isOpen(state: State | undefined): boolean {
  return state !== undefined && state !== 'removed' && !hasEnded({ state })
}
