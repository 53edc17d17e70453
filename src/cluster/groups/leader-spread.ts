import type { World } from '../../core/contracts/world.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { NodeId, ReplicatedGroup } from '../replication/replicated-group.ts'
import { Pace } from '../members/pace.ts'
import type { GroupDescriptor } from './group-descriptor.ts'

export interface LeaderSpreadOptions {
  readonly world: World
  readonly self: NodeId
  readonly electionTimeoutMs: number
  isConnected(peer: NodeId): boolean
  /** How long the preferred leader must stay connected and caught up before it gets the lead. Default: 5000. */
  readonly stableMs?: number
}

/** A follower this close to the end of the log counts as caught up. So does one that keeps its {@link Pace}. */
const nearEntries = 100
const stableMsDefault = 5_000
/** The most transfers per tick. Each blocks its group's writes for a round trip or two. */
const maxTransfersPerTick = 4
/** A transfer that did not happen is retried after this delay, which doubles each time. */
const retryMs = 10_000
/** The longest delay between retries of a transfer. */
const maxRetryMs = 300_000

/** A group's preferred leader, as this node has observed it. */
interface Candidate {
  readonly member: NodeId
  readonly pace: Pace
  /** Since when the member has been fit to lead. */
  fitSinceMs?: number | undefined
  /** The group's last transfer, and how long to wait before the next. */
  lastTransfer: { readonly atMs: number; readonly waitMs: number } | undefined
}

/**
 * Balances leaders: transfers the groups that this node leads to their preferred leaders, a few per tick. A member
 * must have been healthy for a while, so one that keeps restarting gets none.
 */
export class LeaderSpread {
  readonly #options: LeaderSpreadOptions
  readonly #candidates = new Map<GroupId, Candidate>()
  #transfersThisTick = 0

  constructor(options: LeaderSpreadOptions) {
    this.#options = options
  }

  /** Begins a tick, and forgets the groups that no longer exist. */
  tick(groups: ReadonlyMap<GroupId, unknown>): void {
    this.#transfersThisTick = 0
    for (const id of this.#candidates.keys()) if (!groups.has(id)) this.#candidates.delete(id)
  }

  /** Transfers a group that this node leads to `preferred`, if that member is ready and the limits allow. */
  consider(id: GroupId, group: ReplicatedGroup, preferred: NodeId): void {
    const { self, world, stableMs = stableMsDefault } = this.#options
    if (preferred === self || preferred === 0) {
      this.#candidates.delete(id)
      return
    }
    const nowMs = world.clock.monotonicMs()
    const isFit = this.#isFit(id, group, preferred, nowMs)
    const candidate = this.#candidates.get(id)
    if (candidate === undefined) return
    const { fitSinceMs, lastTransfer } = candidate
    candidate.fitSinceMs = isFit ? (fitSinceMs ?? nowMs) : undefined
    const isStable = isFit && fitSinceMs !== undefined && nowMs - fitSinceMs >= stableMs
    const isBackingOff = lastTransfer !== undefined && nowMs - lastTransfer.atMs < lastTransfer.waitMs
    if (!isStable || this.#transfersThisTick >= maxTransfersPerTick || isBackingOff) return
    this.#transfersThisTick++
    const waitMs = lastTransfer === undefined ? retryMs : Math.min(maxRetryMs, 2 * lastTransfer.waitMs)
    candidate.lastTransfer = { atMs: nowMs, waitMs }
    world.logger.log('info', 'transferring leadership of a group to its preferred leader', {
      group: id,
      to: preferred,
    })
    group.transferLeadership(preferred)
  }

  /** Whether the member could lead now: it is a connected voter that keeps up. It becomes the group's candidate. */
  #isFit(id: GroupId, group: ReplicatedGroup, member: NodeId, nowMs: number): boolean {
    if (!this.#options.isConnected(member)) return false
    const { progress, lastIndex, configuration } = group.status()
    const follower = progress.get(member)
    if (!configuration.voters.includes(member) || follower?.state !== 'replicate') return false
    const known = this.#candidates.get(id)
    const pace = known?.member === member ? known.pace : new Pace(this.#options.electionTimeoutMs)
    if (known?.member !== member)
      this.#candidates.set(id, { member, pace, lastTransfer: known?.lastTransfer })
    const { matchIndex } = follower
    return pace.keepsUp(nowMs, matchIndex, lastIndex) || lastIndex - matchIndex <= nearEntries
  }
}

/**
 * Picks each group's leader: its first member, or, while that one is down, the live member with the fewest groups.
 * Otherwise a dead member's groups would all stay with the node that noticed first. Nodes that see the same live
 * members pick the same leaders. Groups without a live member are omitted.
 */
export function actingLeaders(
  groups: Iterable<GroupDescriptor>,
  isPresent: (id: NodeId) => boolean,
): ReadonlyMap<GroupId, NodeId> {
  const acting = new Map<GroupId, NodeId>()
  const counts = new Map<NodeId, number>()
  const choose = (group: GroupId, member: NodeId): void => {
    acting.set(group, member)
    counts.set(member, (counts.get(member) ?? 0) + 1)
  }
  const withoutFirstMember: GroupDescriptor[] = []
  for (const group of groups) {
    const [first] = group.members
    if (first !== undefined && isPresent(first)) choose(group.id, first)
    else withoutFirstMember.push(group)
  }
  for (const { id, members } of withoutFirstMember.sort((a, b) => a.id - b.id)) {
    const present = members.filter(isPresent)
    const fewest = Math.min(...present.map((member) => counts.get(member) ?? 0))
    const member = present.find((candidate) => (counts.get(candidate) ?? 0) === fewest)
    if (member !== undefined) choose(id, member)
  }
  return acting
}
