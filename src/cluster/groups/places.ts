import type { NodeLocation } from '../../core/contracts/location.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

/** A member that can hold replicas. */
export interface Place extends NodeLocation {
  readonly id: NodeId
  /** Whether the member is reachable, and so can be assigned new replicas. */
  readonly isAvailable: boolean
}

/** Nine copies make 36 pairs, so each flaw outweighs any number of the next. */
const flawWeights = { noCopyToLead: 10_000, sharedRegion: 100, sharedZone: 1 } as const

/** The members that may hold copies, and how well a choice of them bears the loss of a region or zone. */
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

  /** 0: no two copies share a region or zone, and one is in the region that is to lead. Lower is better. */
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

  /** The members that may be asked to lead: those that answer, and of these the ones in `leaderRegion` if there are any. */
  leadersAmong(members: readonly NodeId[], leaderRegion: string | undefined): readonly NodeId[] {
    const able = members.filter((id) => this.isAvailable(id))
    const near = able.filter((id) => leaderRegion !== undefined && this.regionOf(id) === leaderRegion)
    return near.length > 0 ? near : able
  }
}
