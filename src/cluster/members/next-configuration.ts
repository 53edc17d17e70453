import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import type { MemberRecord, MemberRecords } from './member-record.ts'

export interface MembersView {
  /** The configuration in effect, which is not joint. */
  readonly configuration: Configuration
  /** The address of every member in the configuration. */
  readonly addresses: Readonly<Record<NodeId, string>>
  readonly records: MemberRecords
  /** The learners that could vote without slowing the others down. */
  readonly caughtUp: ReadonlySet<NodeId>
  /** The leaving members that must stay until their replicas of other groups have moved. */
  readonly busy: ReadonlySet<NodeId>
}

/**
 * The next configuration on the way to what the member records ask for, or `undefined` if nothing can be done now. It
 * combines all possible changes, so a replacement and the dead member swap in one joint change (Raft thesis, 4.3).
 */
export function nextConfiguration(view: MembersView): Configuration | undefined {
  const { configuration, records } = view
  const voters = new Set(configuration.voters)
  const learners = new Set(configuration.learners ?? [])
  const addresses: Record<NodeId, string> = { ...view.addresses }
  for (const record of records.values()) {
    if (record.state === 'joined') admit(record, voters, learners, addresses, view.caughtUp)
  }
  for (const record of records.values()) {
    if (record.state !== 'leaving' || view.busy.has(record.id) || awaitsReplacement(record, voters)) continue
    voters.delete(record.id)
    learners.delete(record.id)
    delete addresses[record.id]
  }
  if (voters.size === 0) return undefined
  const next: Configuration = {
    voters: sorted(voters),
    ...(learners.size === 0 ? {} : { learners: sorted(learners) }),
    addresses,
  }
  return isSame(configuration, view.addresses, next) ? undefined : next
}

/** Moves a joined member one step on: a new one becomes a learner, and a learner that has caught up a voter. */
function admit(
  { id, address, promotes }: MemberRecord,
  voters: Set<NodeId>,
  learners: Set<NodeId>,
  addresses: Record<NodeId, string>,
  caughtUp: ReadonlySet<NodeId>,
): void {
  const isMember = voters.has(id) || learners.has(id)
  if (!isMember && address === undefined) return
  if (address !== undefined) addresses[id] = address
  if (!isMember) learners.add(id)
  else if (promotes === true && learners.has(id) && caughtUp.has(id)) {
    learners.delete(id)
    voters.add(id)
  }
}

/** Whether a leaving member must wait until its replacement is a voter. */
function awaitsReplacement({ replacedBy }: MemberRecord, voters: ReadonlySet<NodeId>): boolean {
  return replacedBy !== undefined && !voters.has(replacedBy)
}

function isSame(
  configuration: Configuration,
  addresses: Readonly<Record<NodeId, string>>,
  next: Configuration,
): boolean {
  const ids = [...next.voters, ...(next.learners ?? [])]
  return (
    sorted(configuration.voters).join() === next.voters.join() &&
    sorted(configuration.learners ?? []).join() === (next.learners ?? []).join() &&
    ids.every((id) => addresses[id] === next.addresses?.[id])
  )
}

function sorted(ids: Iterable<NodeId>): NodeId[] {
  return [...ids].sort((a, b) => a - b)
}
