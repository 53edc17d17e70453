import type { Assignment } from './topic-types.ts'

export const assignments: readonly Assignment[] = ['cooperative', 'sticky', 'range', 'round-robin']

/** Returns the owner of each partition. `members` is non-empty, oldest first. Shares differ by at most one. */
export function assign(
  strategy: Assignment,
  members: readonly string[],
  partitions: number,
  previousOwners: readonly string[] = [],
): string[] {
  const shareOf = (rank: number): number =>
    Math.floor(partitions / members.length) + (rank < partitions % members.length ? 1 : 0)
  if (strategy === 'range')
    return members.flatMap((member, rank) => Array<string>(shareOf(rank)).fill(member))
  if (strategy === 'round-robin')
    return Array.from({ length: partitions }, (_, partition) => members[partition % members.length] as string)
  // Sticky and cooperative: the larger shares go to the members that own most, so the fewest partitions move.
  const countOwnedBy = (member: string): number => previousOwners.filter((owner) => owner === member).length
  const room = new Map(
    members.toSorted((a, b) => countOwnedBy(b) - countOwnedBy(a)).map((member, i) => [member, shareOf(i)]),
  )
  const kept = Array.from({ length: partitions }, (_, partition) => {
    const member = previousOwners[partition] ?? ''
    const left = room.get(member) ?? 0
    if (left === 0) return undefined
    room.set(member, left - 1)
    return member
  })
  const freeSlots = [...room].flatMap(([member, left]) => Array<string>(left).fill(member))
  return kept.map((member) => member ?? (freeSlots.shift() as string))
}
