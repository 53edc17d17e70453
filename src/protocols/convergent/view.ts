import type { NodeId } from '../raft/types.ts'

/** The placement of a leaderless group, from the cluster's metadata. Replicas ignore messages of another view. */
export interface View {
  /** 0 until this replica has received a view. */
  readonly revision: number
  /** The nodes that have the data and take calls, sorted by ID. */
  readonly holders: readonly NodeId[]
  /** The nodes that should hold the replicas. While they differ from the holders, the group is moving. */
  readonly members: readonly NodeId[]
  /** The holders that the cluster is removing. A move does not wait for them if they are silent. */
  readonly evicted: readonly NodeId[]
}

export const noView: View = { revision: 0, holders: [], members: [], evicted: [] }

export function isMoving({ holders, members }: View): boolean {
  return holders.length !== members.length || members.some((id) => !holders.includes(id))
}

export function copiesOf({ holders, members }: View): NodeId[] {
  return [...new Set([...holders, ...members])]
}

export function byId(ids: readonly NodeId[]): NodeId[] {
  return ids.toSorted((a, b) => a - b)
}
