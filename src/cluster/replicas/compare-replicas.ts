import type { ReplicaHash } from './checkpoint-log.ts'

/** One replica's answer to a consistency check. */
export interface ReplicaAnswer {
  readonly node: number
  readonly hash?: ReplicaHash
  /** The reason why there is no hash. */
  readonly problem?: string
}

/**
 * The result of comparing one replica's state hash with the others'.
 * - `same`: it is undamaged, and agrees with the majority.
 * - `differs`: its state is not the majority's.
 * - `damaged`: its data in memory no longer matches what was written.
 * - `unknown`: it gave no hash, or no state has a majority.
 */
export type ReplicaVerdict = 'same' | 'differs' | 'damaged' | 'unknown'

export interface JudgedReplica extends ReplicaAnswer {
  readonly verdict: ReplicaVerdict
}

export interface ReplicaComparison {
  readonly group: number
  readonly name: string
  /** The log index at which the replicas were compared. */
  readonly index: number
  /** The state that an undamaged majority of all replicas has, if there is one. */
  readonly agreed?: { readonly revision: number; readonly hash: string; readonly sessionsHash: string }
  readonly replicas: readonly JudgedReplica[]
}

/** Gives each replica a verdict. `answers` must have an entry for every replica of the group. */
export function compareReplicas(
  group: { readonly group: number; readonly name: string; readonly index: number },
  answers: readonly ReplicaAnswer[],
): ReplicaComparison {
  const undamaged = answers.flatMap(({ hash }) => (hash === undefined || isDamaged(hash) ? [] : [hash]))
  const agreed = undamaged.find(
    (hash) => undamaged.filter((other) => stateOf(other) === stateOf(hash)).length > answers.length / 2,
  )
  const areAllSame =
    new Set(answers.flatMap(({ hash }) => (hash === undefined ? [] : [stateOf(hash)]))).size <= 1
  const replicas = answers.map((answer) => ({ ...answer, verdict: verdictOf(answer, agreed, areAllSame) }))
  if (agreed === undefined) return { ...group, replicas }
  const { revision, hash, sessionsHash } = agreed
  return { ...group, agreed: { revision, hash, sessionsHash }, replicas }
}

/** The replicas that are damaged, or differ from an undamaged majority. */
export function faultyReplicas({ replicas }: ReplicaComparison): JudgedReplica[] {
  return replicas.filter(({ verdict }) => verdict === 'differs' || verdict === 'damaged')
}

/** Whether all replicas that answered agree. Those that gave no hash are ignored. */
export function isSound({ replicas }: ReplicaComparison): boolean {
  return replicas.every(({ verdict, hash }) => verdict === 'same' || hash === undefined)
}

function verdictOf(
  { hash }: ReplicaAnswer,
  agreed: ReplicaHash | undefined,
  areAllSame: boolean,
): ReplicaVerdict {
  if (hash === undefined) return 'unknown'
  if (isDamaged(hash)) return 'damaged'
  if (agreed === undefined) return areAllSame ? 'same' : 'unknown'
  return stateOf(hash) === stateOf(agreed) ? 'same' : 'differs'
}

export function isDamaged({ hash, recomputed }: ReplicaHash): boolean {
  return recomputed !== undefined && recomputed !== hash
}

function stateOf({ revision, hash, sessionsHash }: ReplicaHash): string {
  return `${revision} ${hash} ${sessionsHash}`
}
