import type { DoorAddress, NodeStatus } from '../../engines/cluster/node-status.ts'

export interface MemberDoor extends DoorAddress {
  readonly member: number
  /** Absent: the member does not answer. */
  readonly clients?: number
}

/** The front doors of all members. Of one that does not answer, the others know where they were. */
export function doorsAmong(
  members: readonly { readonly id: number; readonly status?: NodeStatus | null }[],
): MemberDoor[] {
  const known = members.flatMap(({ status }) => status?.members ?? [])
  return members.flatMap(({ id, status }) => {
    const { doors = [] } = status ?? known.find((member) => member.id === id) ?? {}
    return doors.map((door) => ({ ...door, member: id }))
  })
}
