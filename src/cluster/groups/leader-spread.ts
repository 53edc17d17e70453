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
const maxHandOvers = 4
/** A transfer that did not happen is retried after this delay, which doubles each time. */
const retryMs = 10_000
/** The longest delay between retries of a transfer. */
const maxRetryMs = 300_000

interface Offer {
  readonly atMs: number
  readonly waitMs: number
}

/**
 * Balances leaders: transfers the groups that this node leads to their preferred leaders, a few per tick. A member
 * must have been healthy for a while, so one that keeps restarting gets none.
 */
export class LeaderSpread {
  readonly #options: LeaderSpreadOptions
  /** For each group, since when its preferred leader has been fit to lead. */
  readonly #fitSince = new Map<GroupId, { readonly member: NodeId; readonly sinceMs: number }>()
  readonly #offers = new Map<GroupId, Offer>()
  readonly #paces = new Map<GroupId, { readonly member: NodeId; readonly pace: Pace }>()
  #handOvers = 0

  constructor(options: LeaderSpreadOptions) {
    this.#options = options
  }

  /** Begins a tick, and forgets the groups that no longer exist. */
  tick(groups: ReadonlyMap<GroupId, unknown>): void {
    this.#handOvers = 0
    // Every group with any state here has a pace.
    for (const id of this.#paces.keys()) if (!groups.has(id)) this.#forget(id)
  }

  #forget(id: GroupId): void {
    this.#fitSince.delete(id)
    this.#offers.delete(id)
    this.#paces.delete(id)
  }

  /** Transfers a group that this node leads to `preferred`, if that member is ready and the limits allow. */
  consider(id: GroupId, group: ReplicatedGroup, preferred: NodeId): void {
    const { self, world, stableMs = stableMsDefault } = this.#options
    if (preferred === self || preferred === 0) {
      this.#forget(id)
      return
    }
    const nowMs = world.clock.monotonicMs()
    if (!this.#isFit(id, group, preferred, nowMs)) {
      this.#fitSince.delete(id)
      return
    }
    const known = this.#fitSince.get(id)
    if (known?.member !== preferred) {
      this.#fitSince.set(id, { member: preferred, sinceMs: nowMs })
      return
    }
    const lastOffer = this.#offers.get(id)
    const isBackingOff = lastOffer !== undefined && nowMs - lastOffer.atMs < lastOffer.waitMs
    if (nowMs - known.sinceMs < stableMs || this.#handOvers >= maxHandOvers || isBackingOff) return
    this.#handOvers++
    const waitMs = lastOffer === undefined ? retryMs : Math.min(maxRetryMs, 2 * lastOffer.waitMs)
    this.#offers.set(id, { atMs: nowMs, waitMs })
    world.logger.log('info', 'transferring leadership of a group to its preferred leader', {
      group: id,
      to: preferred,
    })
    group.transferLeadership(preferred)
  }

  /** Whether the member could lead now: it is a connected voter that keeps up with the log. */
  #isFit(id: GroupId, group: ReplicatedGroup, member: NodeId, nowMs: number): boolean {
    if (!this.#options.isConnected(member)) return false
    const { progress, lastIndex, configuration } = group.status()
    const follower = progress.get(member)
    if (!configuration.voters.includes(member) || follower?.state !== 'replicate') return false
    const known = this.#paces.get(id)
    const pace = known?.member === member ? known.pace : new Pace(this.#options.electionTimeoutMs)
    this.#paces.set(id, { member, pace })
    return (
      pace.keepsUp(nowMs, follower.matchIndex, lastIndex) || lastIndex - follower.matchIndex <= nearEntries
    )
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
  const orphans: GroupDescriptor[] = []
  for (const group of groups) {
    const [first] = group.members
    if (first !== undefined && isPresent(first)) choose(group.id, first)
    else orphans.push(group)
  }
  for (const { id, members } of orphans.sort((a, b) => a.id - b.id)) {
    const present = members.filter(isPresent)
    const fewest = Math.min(...present.map((member) => counts.get(member) ?? 0))
    const member = present.find((candidate) => (counts.get(candidate) ?? 0) === fewest)
    if (member !== undefined) choose(id, member)
  }
  return acting
}
