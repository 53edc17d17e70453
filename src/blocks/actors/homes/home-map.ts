// The map from an actor type's partitions to its homes, the stores that hold them, and the plan for changing it.
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { checkedHomeName, mainHome } from '../../../core/contracts/home-names.ts'

export { checkedHomeName, mainHome }

export interface Move {
  readonly from: string
  readonly to: string
  readonly partitions: readonly number[]
}

/** Where a type's partitions are stored. Once this record exists it is never deleted, and the type is "spread". */
export interface HomesRecord {
  /** Each home stores this id too, so that a wrong URL is noticed. */
  readonly id: string
  /** Increases with each attempt to move or repair, and fences the earlier ones. */
  readonly epoch: number
  /** Includes homes that are being added or drained. */
  readonly names: readonly string[]
  /** Every name that has had a store. Running processes stay connected to it, so a name is never reused. */
  readonly used?: readonly string[]
  /** The home of each partition. */
  readonly of: readonly string[]
  /** True once every host fences its writes in the homes, and every owner key is permanent. */
  readonly isReady: boolean
  /** The move in progress. It has taken effect once `of` shows its target. */
  readonly move?: Move | undefined
}

export interface IdentityRecord {
  readonly id: string
  readonly name: string
}

/** A host's report on each home: `true` if it is connected, or else the error. */
export type ReachRecord = Readonly<Record<string, true | string>>

/** Each move scans all state keys of its source, so it takes several partitions. */
const movesPerType = 8
const maxPartitionsPerMove = 64

export function homesIn(kv: KeyValue | undefined): HomesRecord | undefined {
  if (kv === undefined) return undefined
  const record = objectFromBytes<HomesRecord>(kv.value)
  if (Array.isArray(record?.of) && Array.isArray(record.names)) return record as HomesRecord
  throw refusal('corrupt', `the list of homes at ${kv.key} is malformed; restore that key from a backup`)
}

export function homeOf(homes: HomesRecord | undefined, partition: number): string {
  return homes?.of[partition] ?? mainHome
}

/** The fewest moves that spread the partitions evenly over `wanted`. Neighbours stay together, as they do on hosts. */
export function planHomes(of: readonly string[], wanted: readonly string[]): Move[] {
  const partitionsIn = (name: string): number[] =>
    [...of.keys()].filter((partition) => of[partition] === name)
  const homes = wanted
    .map((name) => ({ name, own: partitionsIn(name) }))
    .sort((a, b) => b.own.length - a.own.length)
  // The fullest homes rank first, and get the remainder of the division.
  const shareOf = (rank: number): number => Math.ceil((of.length - rank) / homes.length)
  const staying = new Set(homes.flatMap(({ own: held }, rank) => held.slice(0, shareOf(rank))))
  const leaving = [...of.keys()].filter((partition) => !staying.has(partition))
  const moveSize = Math.min(maxPartitionsPerMove, Math.ceil(of.length / movesPerType))
  const moves: { from: string; to: string; partitions: number[] }[] = []
  for (const [rank, { name: to, own: held }] of homes.entries())
    for (const partition of leaving.splice(0, Math.max(0, shareOf(rank) - held.length))) {
      const from = of[partition] as string
      const unfilled = moves.find(
        (each) => each.from === from && each.to === to && each.partitions.length < moveSize,
      )
      if (unfilled === undefined) moves.push({ from, to, partitions: [partition] })
      else unfilled.partitions.push(partition)
    }
  return moves
}
