import { minimumOf } from '../../protocols/in-sync/view-rules.ts'
import type { GroupView } from '../../protocols/machine.ts'
import type { ClusterView, MemberStep, RaftInvariant } from './cluster-view.ts'

/**
 * Checks that every replica which group 1 lists as in sync has all committed entries on disk, so that any may lead,
 * and that no entry commits with fewer replicas than the minimum. This is Kafka's rule for the high watermark and
 * `min.insync.replicas`. In a chain, it means that committed entries have reached the tail.
 */
export class InSyncHoldCommitted implements RaftInvariant {
  readonly name = 'in-sync-hold-committed'
  readonly #view: () => GroupView | undefined
  /** By member: the minimum number of replicas in the last view that it has seen. */
  readonly #minimums = new Map<number, number>()
  #checkedIndex = 0

  /** `view` returns the newest view that group 1 has committed. */
  constructor(view: () => GroupView | undefined) {
    this.#view = view
  }

  check({ event, member }: MemberStep, cluster: ClusterView): string | undefined {
    if (event.type === 'view') this.#minimums.set(member.id, minimumOf(event.view))
    const index = cluster.commitIndex
    const isNew = index > this.#checkedIndex
    this.#checkedIndex = index
    // The rule can break only when the commit index or the in-sync set changes.
    const view = isNew || event.type === 'view' ? this.#view() : undefined
    const term = cluster.committed(index)?.term
    if (view === undefined || term === undefined) return undefined
    const holders = [...cluster.members.values()]
      .filter(({ durable }) => durable.holds(index, term))
      .map(({ id }) => id)
    // An installed snapshot is on disk before the log says so.
    const hasSnapshot = (id: number): boolean => (cluster.members.get(id)?.status?.firstIndex ?? 0) > index
    const lacking = view.sync.inSync.filter((id) => !holders.includes(id) && !hasSnapshot(id))
    if (lacking.length > 0)
      return `entry ${index} is committed, and [${lacking}] of the in-sync replicas [${view.sync.inSync}] lack it`
    if (isNew && holders.length < (this.#minimums.get(member.id) ?? 0))
      return `commits entry ${index}, which only [${holders}] have on their disks`
    return undefined
  }
}
