import type { Assignment } from './topic-types.ts'

export const assignments: readonly Assignment[] = ['cooperative', 'sticky', 'range', 'round-robin']

/** The member for each partition. `members`: one or more, the oldest first. No two get shares that differ by more than one. */
export function assign(
  strategy: Assignment,
  members: readonly string[],
  partitions: number,
  before: readonly string[] = [],
): string[] {
  const shareOf = (rank: number): number =>
    Math.floor(partitions / members.length) + (rank < partitions % members.length ? 1 : 0)
  if (strategy === 'range')
    return members.flatMap((member, rank) => Array<string>(shareOf(rank)).fill(member))
  if (strategy === 'round-robin')
    return Array.from({ length: partitions }, (_, partition) => members[partition % members.length] as string)
  // The larger shares go to the members that have most, so the fewest partitions move.
  const had = (member: string): number => before.filter((owner) => owner === member).length
  const room = new Map(members.toSorted((a, b) => had(b) - had(a)).map((member, i) => [member, shareOf(i)]))
  const kept = Array.from({ length: partitions }, (_, partition) => {
    const member = before[partition] ?? ''
    const left = room.get(member) ?? 0
    if (left === 0) return undefined
    room.set(member, left - 1)
    return member
  })
  const places = [...room].flatMap(([member, left]) => Array<string>(left).fill(member))
  return kept.map((member) => member ?? (places.shift() as string))
}
