import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupDescriptor } from './group-descriptor.ts'

/** The groups of one sharded store or topic carry like load, so each such family is spread by itself. Groups with a name of their own form one more. */
export function familyOf(name: string): string {
  return name.slice(0, name.lastIndexOf(':') + 1)
}

/** One group's copy, or its right to lead, goes to another node. */
export interface Shift {
  readonly group: GroupDescriptor
  readonly from: NodeId
  readonly to: NodeId
}

export interface Search {
  readonly family: string
  /** Who may give, and who may take. */
  readonly givers: readonly NodeId[]
  readonly takers: readonly NodeId[]
  /** Through other nodes too, each of which takes one group and gives another. */
  readonly mayChain: boolean
  mayShift(shift: Shift): boolean
}

/** Which groups each node has a share in: as a copy, or as their leader. */
export class Shares {
  readonly #holdersOf: (group: GroupDescriptor) => readonly NodeId[]
  readonly #families = new Map<string, Map<NodeId, Set<GroupDescriptor>>>()
  readonly #totals = new Map<NodeId, number>()

  constructor(holdersOf: (group: GroupDescriptor) => readonly NodeId[]) {
    this.#holdersOf = holdersOf
  }

  get families(): readonly string[] {
    return [...this.#families.keys()]
  }

  add(group: GroupDescriptor): void {
    const family = familyOf(group.name)
    const held = this.#families.get(family) ?? new Map<NodeId, Set<GroupDescriptor>>()
    this.#families.set(family, held)
    for (const id of this.#holdersOf(group)) {
      held.set(id, (held.get(id) ?? new Set()).add(group))
      this.#totals.set(id, this.#total(id) + 1)
    }
  }

  remove(group: GroupDescriptor): void {
    for (const id of this.#holdersOf(group)) {
      this.#families.get(familyOf(group.name))?.get(id)?.delete(group)
      this.#totals.set(id, this.#total(id) - 1)
    }
  }

  /** Below 0 where `a` has less than `b`: of the family first, and then of all groups. */
  compare(family: string, a: NodeId, b: NodeId): number {
    return this.#count(family, a) - this.#count(family, b) || this.#total(a) - this.#total(b)
  }

  /** The first of those that have the least. */
  lightest(family: string, ids: readonly NodeId[]): NodeId | undefined {
    let best: NodeId | undefined
    for (const id of ids) if (best === undefined || this.compare(family, id, best) < 0) best = id
    return best
  }

  /**
   * The fewest shifts that take one share from a full node to one that has less; none when the family is as even as it can be. Each result lowers the sum of the squared
   * counts of the family, or keeps it and lowers that of the totals. So shifting comes to an end.
   */
  evening(search: Search): readonly Shift[] {
    const { family, givers, takers, mayChain } = search
    const lightest = this.lightest(family, takers)
    // What a fuller node reached in vain is of no use to the next one either.
    const reached = new Set<NodeId>()
    for (const giver of givers.toSorted((a, b) => this.compare(family, b, a))) {
      if (lightest === undefined || !this.#evens(family, giver, lightest)) break
      if (mayChain && reached.has(giver)) continue
      const shifts = this.#pathFrom(giver, search, mayChain ? reached : new Set())
      if (shifts !== undefined) return shifts
    }
    return []
  }

  /** Breadth first. */
  #pathFrom(giver: NodeId, search: Search, reached: Set<NodeId>): readonly Shift[] | undefined {
    const { family, mayChain, mayShift } = search
    const takers = search.takers
      .filter((to) => mayChain || this.#evens(family, giver, to))
      .sort((a, b) => this.compare(family, a, b))
    const queue: { readonly from: NodeId; readonly path: readonly Shift[] }[] = [{ from: giver, path: [] }]
    reached.add(giver)
    for (const { from, path } of queue) {
      const groups = [...(this.#families.get(family)?.get(from) ?? [])].filter((group) =>
        path.every((shift) => shift.group !== group),
      )
      for (const to of takers) {
        const group = reached.has(to) ? undefined : groups.find((group) => mayShift({ group, from, to }))
        if (group === undefined) continue
        const longer = [...path, { group, from, to }]
        if (this.#evens(family, giver, to)) return longer
        reached.add(to)
        queue.push({ from: to, path: longer })
      }
    }
    return undefined
  }

  #evens(family: string, from: NodeId, to: NodeId): boolean {
    const more = this.#count(family, from) - this.#count(family, to)
    return more >= 2 || (more === 1 && this.#total(from) - this.#total(to) >= 2)
  }

  #count(family: string, id: NodeId): number {
    return this.#families.get(family)?.get(id)?.size ?? 0
  }

  #total(id: NodeId): number {
    return this.#totals.get(id) ?? 0
  }
}
