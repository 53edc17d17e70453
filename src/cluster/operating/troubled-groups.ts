import type { World } from '../../core/contracts/world.ts'
import { minimumOf } from '../../protocols/in-sync/view-rules.ts'
import { isSyncProtocol } from '../../protocols/machine.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import {
  type GroupDescriptor,
  holdersOf,
  isSettled,
  syncOf,
  viewOf,
  votersNeeded,
} from '../groups/group-descriptor.ts'

/** A group that needs attention, according to the cluster's leader. */
export interface TroubledGroup {
  /** The group's name. The default store is named `default`. */
  readonly name: string
  /** The group's worst problem: it has no quorum, is under-replicated, or has been moving for over a minute. */
  readonly trouble: 'no-majority' | 'few-copies' | 'moving'
  readonly forMs: number
  /** The members that should hold the group's replicas. */
  readonly members: readonly NodeId[]
  /** The group's voters, as last reported by its leader. */
  readonly voters: readonly NodeId[]
  /** The group's unreachable members and, if it is under-replicated, those that could otherwise take a replica. */
  readonly silent: readonly NodeId[]
  /** The target number of replicas. A group never has more replicas than the cluster has members. */
  readonly wanted: number
  /** The in-sync replicas of a primary-backup or chain group. Only these can become leader. */
  readonly inSync?: readonly NodeId[]
}

/** What the cluster's leader knows about the groups and the members. */
export interface GroupsView {
  readonly groups: Iterable<GroupDescriptor>
  /** The cluster's voters that are not leaving. */
  readonly places: readonly NodeId[]
  readonly answering: ReadonlySet<NodeId>
}

type Trouble = TroubledGroup['trouble']

/** How long each problem is tolerated, worst first. `few-copies` means under-replicated. Each is brief in a restart. */
const toleratedMs: Readonly<Record<Trouble, number>> = {
  'no-majority': 2_000,
  'few-copies': 2_000,
  moving: 60_000,
}
const troubles = Object.keys(toleratedMs) as readonly Trouble[]

/** Tracks on the cluster's leader which groups have a problem, and since when, for the status and for alerts. */
export class TroubledGroups {
  readonly #world: Pick<World, 'clock'>
  readonly #view: () => GroupsView | undefined
  readonly #sinceMs = new Map<string, number>()

  /** `view` returns `undefined` while this node does not lead the cluster. */
  constructor(world: Pick<World, 'clock'>, view: () => GroupsView | undefined) {
    this.#world = world
    this.#view = view
  }

  /** Checks all groups. Call it several times per election timeout. */
  tick(): void {
    const view = this.#view()
    const present = new Set<string>()
    for (const group of view?.groups ?? []) {
      for (const trouble of troubles)
        if (hasTrouble(trouble, group, view as GroupsView)) present.add(keyOf(group.id, trouble))
    }
    const nowMs = this.#world.clock.monotonicMs()
    for (const key of this.#sinceMs.keys()) if (!present.has(key)) this.#sinceMs.delete(key)
    for (const key of present) if (!this.#sinceMs.has(key)) this.#sinceMs.set(key, nowMs)
  }

  /** The groups with a problem that has lasted too long, each with its worst. Empty unless this node leads. */
  get all(): TroubledGroup[] {
    const view = this.#view()
    if (view === undefined || this.#sinceMs.size === 0) return []
    const nowMs = this.#world.clock.monotonicMs()
    return [...view.groups].flatMap((group) => {
      const forMs = (trouble: Trouble): number =>
        nowMs - (this.#sinceMs.get(keyOf(group.id, trouble)) ?? nowMs)
      const worst = troubles.find((trouble) => forMs(trouble) > toleratedMs[trouble])
      return worst === undefined ? [] : [describe(group, view, worst, Math.round(forMs(worst)))]
    })
  }
}

function hasTrouble(trouble: Trouble, group: GroupDescriptor, view: GroupsView): boolean {
  if (trouble === 'moving') return !isSettled(group)
  if (trouble === 'few-copies') return replicasOf(group, view).length < wantedOf(group, view)
  const voters = holdersOf(group)
  const answering = voters.filter((id) => view.answering.has(id))
  if (!isSyncProtocol(group.protocol)) return answering.length < votersNeeded(group, voters.length)
  const placement = viewOf(group, 0)
  return (
    answering.length < minimumOf(placement) || !placement.sync.inSync.some((id) => view.answering.has(id))
  )
}

function describe(group: GroupDescriptor, view: GroupsView, trouble: Trouble, forMs: number): TroubledGroup {
  const { name, members } = group
  const voters = holdersOf(group)
  const concerned = [...members, ...voters, ...(trouble === 'few-copies' ? view.places : [])]
  const silent = [...new Set(concerned)].filter((id) => !view.answering.has(id))
  const sync = isSyncProtocol(group.protocol) && { inSync: syncOf(group).inSync }
  return { name, trouble, forMs, members, voters, silent, wanted: wantedOf(group, view), ...sync }
}

function replicasOf({ members }: GroupDescriptor, { places }: GroupsView): readonly NodeId[] {
  return members.filter((id) => places.includes(id))
}

function wantedOf({ replicas }: GroupDescriptor, { places }: GroupsView): number {
  return Math.min(replicas, places.length)
}

function keyOf(id: GroupId, trouble: Trouble): string {
  return `${id} ${trouble}`
}
