// Chooses the replica from which a backup reads each group.
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import type { Role } from '../../../protocols/raft/types.ts'

/** A replica of a store's group, on a reachable member. */
export interface BackupSource {
  readonly group: number
  /** The group's name. That of group 1 is `default`. */
  readonly name: string
  readonly node: number
  readonly address: string
  /** The member's role in group 1. */
  readonly role: Role
  readonly isReady: boolean
}

export interface BackupChoice {
  readonly group?: string
  readonly all?: boolean
  readonly node?: number
}

/** Prefers ready followers, to spare the leader. Throws `invalid-argument` or `unavailable`. */
export function planBackup(sources: readonly BackupSource[], choice: BackupChoice): BackupSource[] {
  const offered = choice.node === undefined ? sources : sources.filter(({ node }) => node === choice.node)
  if (offered.length === 0 && choice.node !== undefined)
    throw new AlthingError('unavailable', `node ${choice.node} does not answer, or has no replica to read`)
  const wanted = choice.all === true ? everyGroup(offered) : [oneGroup(offered, choice.group ?? 'default')]
  return wanted.map((group) => bestOf(offered.filter((source) => source.group === group)))
}

/** A replica of a partition or shard, on a reachable member. */
export interface PartitionSource extends Pick<BackupSource, 'group' | 'node' | 'address'> {
  readonly appliedIndex: number
  /** The end of its log. Fetched only for a backup without a quorum. */
  readonly lastTerm?: number
  readonly lastIndex?: number
}

/** Chooses the replica on `node` if there is one, and otherwise the newest. */
export function planPartition(
  replicas: readonly PartitionSource[],
  group: number,
  node: number | undefined,
): PartitionSource | undefined {
  const all = replicas
    .filter((replica) => replica.group === group)
    .sort(
      (a, b) =>
        (b.lastTerm ?? 0) - (a.lastTerm ?? 0) ||
        (b.lastIndex ?? b.appliedIndex) - (a.lastIndex ?? a.appliedIndex),
    )
  return all.find((replica) => replica.node === node) ?? all[0]
}

function everyGroup(sources: readonly BackupSource[]): number[] {
  return [...new Set(sources.map(({ group }) => group))].sort((a, b) => a - b)
}

function oneGroup(sources: readonly BackupSource[], wanted: string): number {
  const found = sources.find(({ group, name }) => String(group) === wanted || name === wanted)
  if (found !== undefined) return found.group
  const names = new Set(sources.map(({ name }) => name))
  throw invalidArgument('--group', wanted, `one of ${[...names].join(', ')}`)
}

function bestOf(sources: readonly BackupSource[]): BackupSource {
  const ready = sources.filter(({ isReady }) => isReady)
  const candidates = ready.length > 0 ? ready : sources
  return candidates.find(({ role }) => role !== 'leader') ?? (candidates[0] as BackupSource)
}
