import type { NodeLocation } from '../../core/contracts/location.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

/** A member that can hold replicas. */
export interface Place extends NodeLocation {
  readonly id: NodeId
  /** Whether the member is reachable, and so can be assigned new replicas. */
  readonly isAvailable: boolean
}

/** The penalty for each flaw of a placement. Nine replicas make 36 pairs, so one outweighs any number of the next. */
const flawWeights = { noCopyToLead: 10_000, sharedRegion: 100, sharedZone: 1 } as const

/** The members that may hold replicas. It scores how well a choice of them survives the loss of a region or zone. */
export class Places {
  readonly all: readonly NodeId[]
  readonly available: readonly NodeId[]
  readonly #byId: ReadonlyMap<NodeId, Place>

  constructor(places: readonly Place[]) {
    this.#byId = new Map(places.map((place) => [place.id, place]))
    this.all = places.map(({ id }) => id)
    this.available = this.all.filter((id) => this.isAvailable(id))
  }

  has(id: NodeId): boolean {
    return this.#byId.has(id)
  }

  isAvailable(id: NodeId): boolean {
    return this.#byId.get(id)?.isAvailable === true
  }

  regionOf(id: NodeId): string | undefined {
    return this.#byId.get(id)?.region
  }

  /** Sums a placement's penalties. At 0, no two replicas share a region or zone, and one is in `leaderRegion`. */
  flawOf(members: readonly NodeId[], leaderRegion: string | undefined): number {
    const places = members.map((id): NodeLocation => this.#byId.get(id) ?? {})
    const canLead = leaderRegion === undefined || places.some(({ region }) => region === leaderRegion)
    let flaw = canLead ? 0 : flawWeights.noCopyToLead
    for (const [i, a] of places.entries()) {
      for (let k = 0; k < i; k++) {
        const b = places[k] as NodeLocation
        if (a.region !== b.region) continue
        if (a.region !== undefined) flaw += flawWeights.sharedRegion
        if (a.zone !== undefined && a.zone === b.zone) flaw += flawWeights.sharedZone
      }
    }
    return flaw
  }

  /** The members that may lead: the reachable ones, and of those the ones in `leaderRegion` if there are any. */
  leadersAmong(members: readonly NodeId[], leaderRegion: string | undefined): readonly NodeId[] {
    const reachable = members.filter((id) => this.isAvailable(id))
    const inRegion = reachable.filter(
      (id) => leaderRegion !== undefined && this.regionOf(id) === leaderRegion,
    )
    return inRegion.length > 0 ? inRegion : reachable
  }
}
