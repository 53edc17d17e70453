import { minimumOf } from '../../protocols/in-sync/view-rules.ts'
import type { GroupView } from '../../protocols/machine.ts'
import type { ClusterView, MemberStep, RaftInvariant } from './cluster-view.ts'

/**
 * Every copy that group 1 keeps as in sync has all that is committed on its disk, so that any of them may lead; and nothing is committed with fewer copies than
 * the minimum. Kafka's rule for the high watermark and `min.insync.replicas`; in a chain, that what is committed has reached the tail. Judged whenever the commit
 * index goes on, and whenever a copy learns of a view.
 */
export class InSyncHoldCommitted implements RaftInvariant {
  readonly name = 'in-sync-hold-committed'
  readonly #view: () => GroupView | undefined
  /** By the last view of each copy. */
  readonly #minimums = new Map<number, number>()
  #judged = 0

  /** `view`: the newest that group 1 has committed. */
  constructor(view: () => GroupView | undefined) {
    this.#view = view
  }

  check({ event, member }: MemberStep, cluster: ClusterView): string | undefined {
    if (event.type === 'view') this.#minimums.set(member.id, minimumOf(event.view))
    const index = cluster.commitIndex
    const isNew = index > this.#judged
    this.#judged = index
    const view = isNew || event.type === 'view' ? this.#view() : undefined
    const term = cluster.committed(index)?.term
    if (view === undefined || term === undefined) return undefined
    const holders = [...cluster.members.values()]
      .filter(({ durable }) => durable.holds(index, term))
      .map(({ id }) => id)
    // A snapshot that is installed is on the disk before the log says so.
    const hasSnapshot = (id: number): boolean => (cluster.members.get(id)?.status?.firstIndex ?? 0) > index
    const lacking = view.sync.inSync.filter((id) => !holders.includes(id) && !hasSnapshot(id))
    if (lacking.length > 0)
      return `entry ${index} is committed, and [${lacking}] of the in-sync replicas [${view.sync.inSync}] lack it`
    if (isNew && holders.length < (this.#minimums.get(member.id) ?? 0))
      return `commits entry ${index}, which only [${holders}] have on their disks`
    return undefined
  }
}
