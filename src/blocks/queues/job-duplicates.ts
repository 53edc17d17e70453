// Deduplication ids, for `queue.debounce` and BullMQ's `deduplication`. A store key names the job that owns each id,
// and commits with that job. A job's end does not touch the key: readers check the job, and a sweep deletes the key.
import type { KeySpan } from '../../core/base/bytes.ts'
import { deleteKey, recordIn, writtenAt } from '../../core/block/key-operations.ts'
import { keySegment } from '../../core/block/names.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import type { StoredJob, StoredState } from '../../core/contracts/job-store.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { hasEnded } from './job-end.ts'
import type { QueueLink } from './queue-link.ts'

export interface IdOwner {
  readonly job: string
  /** The earlier debounced job that `job` waits for. It still counts if `job` is cancelled. */
  readonly after?: string | undefined
  /** When the id becomes free. If absent, it is taken until the job has ended. */
  readonly untilMs?: number | undefined
}

interface DuplicateRule {
  /** A duplicate replaces the job while that is delayed. */
  readonly replace?: boolean | undefined
  /** A duplicate of an active job is added when that ends. */
  readonly keepLastIfActive?: boolean | undefined
}

type State = StoredState | 'removed'

/** Whether the id is still taken. `state` is that of the owner's job, if it exists. */
export function holdsId({ untilMs }: IdOwner, state: State | undefined, nowMs: number): boolean {
  return untilMs === undefined ? isOpen(state) : nowMs < untilMs
}

/** Decides what becomes of a new BullMQ job. `owner` holds its deduplication id, and `earlier` is the owner's job. */
export function fateOf(
  rule: DuplicateRule,
  owner: IdOwner | undefined,
  earlier: { readonly state: State } | undefined,
): 'add' | 'replace' | 'follow' | 'drop' {
  if (owner === undefined) return 'add'
  if (rule.replace && earlier?.state === 'delayed') return 'replace'
  return rule.keepLastIfActive && earlier?.state === 'active' ? 'follow' : 'drop'
}

// Deletes the keys of free ids whose jobs have ended, or with `sparesDead`, are not dead either. True if any remains.
export async function sweepOwners(link: QueueLink, range: KeySpan, sparesDead = false): Promise<boolean> {
  const nowMs = link.world.clock.wallMs()
  const page: KeyValue[] = []
  let remaining = 0
  const sweep = async (kvs: readonly KeyValue[]): Promise<void> => {
    const owners = kvs.map((kv) => recordIn<IdOwner>(kv))
    const jobIdsOf = ({ job, after = job }: IdOwner) => [job, after].map((id) => keySegment('id', id))
    const jobs = await link.jobs.get(link.queue, [...new Set(owners.flatMap(jobIdsOf))])
    const keepsId = (job?: StoredJob) => isOpen(job?.state) || (sparesDead && job?.state === 'dead')
    const kept = new Set(jobs.filter(keepsId).map((job) => job?.id))
    const isKept = (owner: IdOwner): boolean => jobIdsOf(owner).some((id) => kept.has(id))
    const free = kvs.filter((_, i) => !isKept(owners[i] as IdOwner))
    if (free.length === 0) return
    const compare = free.map(({ key, modRevision }) => writtenAt(key, modRevision))
    const { succeeded } = await link.store.txn({ compare, then: free.map(({ key }) => deleteKey(key)) })
    if (succeeded) remaining -= free.length
    // One id that was taken again fails the transaction, and must not keep the other keys for ever.
    else if (free.length > 1) for (const kv of free) await sweep([kv])
  }
  for await (const kv of keysIn(link.store, range)) {
    remaining += 1
    const { untilMs = 0 } = recordIn<IdOwner>(kv)
    if (untilMs <= nowMs) page.push(kv)
    if (page.length >= link.maxAtomicJobs) await sweep(page.splice(0))
  }
  if (page.length > 0) await sweep(page)
  return remaining > 0
}

function isOpen(state: State | undefined): boolean {
  return state !== undefined && state !== 'removed' && !hasEnded({ state })
}
