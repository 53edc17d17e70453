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
  /** For so long without a break the member that should lead must have been connected and near the end of the log (default 5000). */
  readonly stableMs?: number
}

/** Entries that it may be behind, unless it keeps its {@link Pace}. */
const nearEntries = 100
const stableMsDefault = 5_000
/** At one look. Each group refuses writes for a round trip or two while it is handed over. */
const maxHandOvers = 4
/** A hand-over that was not taken is offered again after this, twice as long each time ... */
const againMs = 10_000
/** ... but at least so often. */
const maxAgainMs = 300_000

interface Offer {
  readonly atMs: number
  readonly waitMs: number
}

/**
 * Hands groups that this node leads to the members that should lead them, a few at each look, and only to a member that has been well for a while:
 * a member that comes and goes gets nothing.
 */
export class LeaderSpread {
  readonly #options: LeaderSpreadOptions
  /** Since when the member that should lead has been fit to. */
  readonly #fitSince = new Map<GroupId, { readonly member: NodeId; readonly sinceMs: number }>()
  readonly #offers = new Map<GroupId, Offer>()
  readonly #paces = new Map<GroupId, { readonly member: NodeId; readonly pace: Pace }>()
  #handOvers = 0

  constructor(options: LeaderSpreadOptions) {
    this.#options = options
  }

  /** A new look begins, at the groups that exist now. */
  tick(groups: ReadonlyMap<GroupId, unknown>): void {
    this.#handOvers = 0
    // A group has a pace before it has anything else here.
    for (const id of this.#paces.keys()) if (!groups.has(id)) this.#forget(id)
  }

  #forget(id: GroupId): void {
    this.#fitSince.delete(id)
    this.#offers.delete(id)
    this.#paces.delete(id)
  }

  /** This node leads the group. */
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
    if (nowMs - known.sinceMs < stableMs || this.#handOvers >= maxHandOvers || !this.#mayOffer(id, nowMs))
      return
    this.#handOvers++
    const before = this.#offers.get(id)
    this.#offers.set(id, { atMs: nowMs, waitMs: Math.min(maxAgainMs, (before?.waitMs ?? againMs / 2) * 2) })
    world.logger.log('info', 'transferring leadership of a group to its preferred leader', {
      group: id,
      to: preferred,
    })
    group.transferLeadership(preferred)
  }

  #mayOffer(id: GroupId, nowMs: number): boolean {
    const offer = this.#offers.get(id)
    return offer === undefined || nowMs - offer.atMs >= offer.waitMs
  }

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
 * Who should lead each group now: the first of its members or, while that one is away, the one of its other members that should lead the fewest groups.
 * Without this all groups of a member that died would stay with whoever noticed first. Members that see the same others name the same ones. A group whose
 * members are all away is left out.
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
    const member = present.find((each) => (counts.get(each) ?? 0) === fewest)
    if (member !== undefined) choose(id, member)
  }
  return acting
}
