import type { NodeId } from '../../protocols/raft/types.ts'
import { type GroupDescriptor, isSettled, moveTo, withEvicted } from './group-descriptor.ts'
import { type Place, Places } from './places.ts'
import { familyOf, Shares, type Shift } from './shares.ts'

export type { Place }

type Preference = Pick<GroupDescriptor, 'name' | 'leaderRegion'>

/** The most descriptors that one plan changes, since a transaction is bounded. The rest wait for the next tick. */
const maxChanges = 32
/** The most replicas that a node sends or receives at once for balancing. Lost replicas are replaced regardless. */
export const maxMovesPerNode = 4

/**
 * Picks the nodes for a new group: in as many regions and zones as possible, and then those with the fewest replicas.
 * The first node, which will lead, is one that leads the fewest groups.
 */
export function placeGroup(
  groups: readonly GroupDescriptor[],
  places: readonly Place[],
  replicas: number,
  preference: Preference = { name: '' },
): NodeId[] {
  return new Plan(groups, places).place(replicas, preference)
}

/**
 * Returns the descriptors that should change now, if any. In order of urgency, it replaces replicas of removed
 * members, separates replicas that share a region or zone, moves leaders to their regions, and balances replicas and
 * then leaders.
 */
export function planGroups(
  groups: readonly GroupDescriptor[],
  places: readonly Place[],
): readonly GroupDescriptor[] {
  return new Plan(groups, places).changes()
}

/**
 * One round of placement. A group's first member is its leader, and it "is settled" while none of its replicas moves.
 * Each decision counts the earlier ones of the round, or all would pick the same member.
 */
class Plan {
  readonly #places: Places
  readonly #groups = new Map<number, GroupDescriptor>()
  readonly #changed = new Map<number, GroupDescriptor>()
  readonly #replicaCounts = new Shares(({ members }) => members)
  readonly #leaderCounts = new Shares(({ members }) => members.slice(0, 1))
  /** The number of replicas that each node is sending or receiving. */
  readonly #moves = new Map<NodeId, number>()
  readonly #movingFamilies = new Set<string>()

  constructor(groups: readonly GroupDescriptor[], places: readonly Place[]) {
    this.#places = new Places(places)
    for (const group of groups) this.#count(group)
  }

  place(replicas: number, preference: Preference): NodeId[] {
    const chosen = this.#withBestNodesAdded([], replicas, preference, () => true)
    const first = this.#bestLeader(chosen, preference)
    return first === undefined ? [] : withFirst(chosen, first)
  }

  changes(): readonly GroupDescriptor[] {
    this.#forEachGroup((group) => this.#withReplicasReplaced(group))
    this.#forEachGroup((group) => {
      const next = withEvicted(group, (id) => this.#places.has(id))
      return next === group ? undefined : next
    })
    this.#forEachGroup((group) => this.#withReplicasSpread(group))
    this.#forEachGroup((group) => this.#withLeaderInRegion(group))
    for (const family of this.#replicaCounts.families) this.#spreadReplicas(family)
    for (const family of this.#leaderCounts.families) this.#spreadLeaders(family)
    return [...this.#changed.values()]
  }

  get #isFull(): boolean {
    return this.#changed.size >= maxChanges
  }

  #forEachGroup(change: (group: GroupDescriptor) => GroupDescriptor | undefined): void {
    for (const group of this.#groups.values()) {
      if (this.#isFull) return
      const next = change(group)
      if (next !== undefined) this.#replace(group, next)
    }
  }

  /** Replaces the replicas of removed members, and adds missing ones. Returns `undefined` if nothing changes. */
  #withReplicasReplaced(group: GroupDescriptor): GroupDescriptor | undefined {
    const kept = group.members.filter((id) => this.#places.has(id))
    const members = this.#withBestNodesAdded(kept, group.replicas, group, (id) => mayGetReplica(group, id))
    if (members.length === 0 || members.join() === group.members.join()) return undefined
    return { ...moveTo(group, members), isPinned: undefined }
  }

  /** Moves the one replica that best spreads the group over regions and zones. A lower `flaw` is a better spread. */
  #withReplicasSpread(group: GroupDescriptor): GroupDescriptor | undefined {
    let flaw = this.#places.flawOf(group.members, group.leaderRegion)
    if (flaw === 0 || !this.#mayMove(group)) return undefined
    const family = familyOf(group.name)
    const givers = group.members.toSorted((a, b) => this.#replicaCounts.compare(family, b, a))
    const takers = this.#places.available
      .filter((id) => mayGetReplica(group, id))
      .sort((a, b) => this.#replicaCounts.compare(family, a, b))
    let best: Shift | undefined
    for (const to of takers) {
      for (const from of givers) {
        const after = this.#flawAfter({ group, from, to })
        if (after >= flaw) continue
        flaw = after
        best = { group, from, to }
      }
    }
    return best !== undefined && this.#mayStartMove(best.to) ? moveTo(group, membersAfter(best)) : undefined
  }

  #withLeaderInRegion(group: GroupDescriptor): GroupDescriptor | undefined {
    const { members, leaderRegion, isPinned } = group
    if (leaderRegion === undefined || isPinned === true) return undefined
    if (this.#places.leadersAmong(members, leaderRegion).includes(members[0] ?? 0)) return undefined
    const first = this.#bestLeader(members, group)
    if (first === undefined || this.#places.regionOf(first) !== leaderRegion) return undefined
    return { ...group, members: withFirst(members, first) }
  }

  /** Evens out the replicas of a family: the groups of one sharded store or topic, or all standalone groups. */
  #spreadReplicas(family: string): void {
    const mayShift = (shift: Shift): boolean =>
      mayGetReplica(shift.group, shift.to) &&
      this.#mayMove(shift.group) &&
      this.#flawAfter(shift) <= this.#places.flawOf(shift.group.members, shift.group.leaderRegion)
    while (!this.#isFull) {
      const givers = this.#places.all
      const takers = this.#places.available.filter((id) => this.#mayStartMove(id))
      // A chain of moves copies more data than a direct one, which may become possible once the current moves end.
      const mayChain = !this.#movingFamilies.has(family)
      const shifts = this.#replicaCounts.balancingShifts({ family, givers, takers, mayChain, mayShift })
      if (shifts.length === 0) return
      for (const shift of shifts) this.#replace(shift.group, moveTo(shift.group, membersAfter(shift)))
    }
  }

  #spreadLeaders(family: string): void {
    const { available } = this.#places
    const mayShift = ({ group, to }: Shift): boolean =>
      group.members.includes(to) &&
      group.isPinned !== true &&
      isSettled(group) &&
      this.#places.leadersAmong(group.members, group.leaderRegion).includes(to)
    const search = { family, givers: available, takers: available, mayChain: true, mayShift }
    while (!this.#isFull) {
      const shifts = this.#leaderCounts.balancingShifts(search)
      if (shifts.length === 0) return
      for (const { group, to } of shifts)
        this.#replace(group, { ...group, members: withFirst(group.members, to) })
    }
  }

  /** Extends `members` with the best nodes, until there are `replicas` or no more candidates. */
  #withBestNodesAdded(
    members: readonly NodeId[],
    replicas: number,
    preference: Preference,
    mayGet: (id: NodeId) => boolean,
  ): NodeId[] {
    const chosen = [...members]
    while (chosen.length < replicas) {
      const candidates = this.#places.available.filter((id) => !chosen.includes(id) && mayGet(id))
      const flaws = candidates.map((id) => this.#places.flawOf([...chosen, id], preference.leaderRegion))
      const leastFlaw = Math.min(...flaws)
      const bestSpread = candidates.filter((_, i) => flaws[i] === leastFlaw)
      const next = this.#replicaCounts.lightest(familyOf(preference.name), bestSpread)
      if (next === undefined) break
      chosen.push(next)
    }
    return chosen
  }

  #bestLeader(members: readonly NodeId[], { name, leaderRegion }: Preference): NodeId | undefined {
    return this.#leaderCounts.lightest(familyOf(name), this.#places.leadersAmong(members, leaderRegion))
  }

  #mayMove(group: GroupDescriptor): boolean {
    const { members, isPinned } = group
    const hasMajority = members.filter((id) => this.#places.isAvailable(id)).length * 2 > members.length
    return isPinned !== true && isSettled(group) && hasMajority && this.#mayStartMove(members[0] ?? 0)
  }

  #mayStartMove(id: NodeId): boolean {
    return (this.#moves.get(id) ?? 0) < maxMovesPerNode
  }

  #flawAfter(shift: Shift): number {
    return this.#places.flawOf(membersAfter(shift), shift.group.leaderRegion)
  }

  #replace(group: GroupDescriptor, next: GroupDescriptor): void {
    this.#replicaCounts.remove(group)
    this.#leaderCounts.remove(group)
    this.#countMoves(group, -1)
    this.#count(next)
    this.#changed.set(next.id, next)
  }

  #count(group: GroupDescriptor): void {
    this.#groups.set(group.id, group)
    this.#replicaCounts.add(group)
    this.#leaderCounts.add(group)
    this.#countMoves(group, 1)
  }

  #countMoves(group: GroupDescriptor, sign: 1 | -1): void {
    if (isSettled(group)) return
    const { members, placed, name } = group
    this.#movingFamilies.add(familyOf(name))
    if (placed.length === 0) return
    // The leader sends the data. If the first member is a newcomer, the node that it replaces still leads.
    const [first = 0] = members
    const sender = placed.includes(first) ? first : (placed.find((id) => !members.includes(id)) ?? first)
    for (const to of members.filter((id) => !placed.includes(id)))
      for (const id of [sender, to]) this.#moves.set(id, (this.#moves.get(id) ?? 0) + sign)
  }
}

function membersAfter({ group, from, to }: Shift): NodeId[] {
  return group.members.map((id) => (id === from ? to : id))
}

function withFirst(members: readonly NodeId[], first: NodeId): NodeId[] {
  return [first, ...members.filter((id) => id !== first)]
}

function mayGetReplica({ members, former }: GroupDescriptor, id: NodeId): boolean {
  return !members.includes(id) && !former.includes(id)
}
