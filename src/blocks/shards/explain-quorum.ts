import { oneOf } from '../../core/contracts/one-of.ts'
import { type PartitionPolicy, partitionPolicies } from '../../core/contracts/shards.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'

/** The N, R and W settings of quorum replication. */
export interface QuorumChoice {
  /** The number of replicas that each call is sent to. */
  readonly n: number
  /** The number of replicas that a read waits for. */
  readonly r: number
  /** The number of replicas that a write waits for. */
  readonly w: number
  /** What an isolated replica serves during a network partition. Default: `'read-only'`. */
  readonly onPartition?: PartitionPolicy
}

/** The consistency and fault tolerance of a set of quorum settings. */
export interface QuorumExplanation {
  /** Whether every read returns the last acknowledged write, or a later one. */
  readonly readsSeeWrites: boolean
  /** How many replicas can be down while reads still succeed. */
  readonly readsSurvive: number
  /** How many replicas can be down while writes still succeed. */
  readonly writesSurvive: number
  /** How many disks can be lost permanently without losing an acknowledged write. */
  readonly lostDisksSurvived: number
  /** A readable summary of these guarantees. */
  readonly text: string
}

const maxReplicas = 9

/**
 * Explains the consistency and fault tolerance of `n` replicas with read quorum `r` and write quorum `w`.
 * Throws `invalid-argument` for impossible numbers.
 */
export function explainQuorum({ n, r, w, onPartition = 'read-only' }: QuorumChoice): QuorumExplanation {
  wholeNumber('n', n, 1, maxReplicas)
  wholeNumber('r', r, 1, n)
  wholeNumber('w', w, 1, n)
  oneOf('onPartition', onPartition, partitionPolicies)
  const isSloppy = onPartition === 'continue'
  const majority = Math.floor(n / 2) + 1
  const readsNeed = onPartition === 'read-only' && r === 1 ? 1 : Math.max(r, majority)
  const readsSurvive = n - (isSloppy ? 1 : readsNeed)
  const writesSurvive = n - (isSloppy ? 1 : Math.max(w, majority))
  const lostDisksSurvived = isSloppy ? 0 : w - 1
  const text = [
    r + w > n
      ? `R + W > N (${r} + ${w} > ${n}): ${isSloppy ? 'while all replicas respond, ' : ''}a read returns the last acknowledged write, or a later one.`
      : `R + W <= N (${r} + ${w} <= ${n}): a read may miss acknowledged writes. It may return an old value, a deleted key or nothing, or older data than an earlier read.`,
    isSloppy &&
      'The quorum is sloppy: a call waits only for replicas that respond. In a partition each side misses the writes of the other, and a write may be on one disk only.',
    2 * w <= n && 'Two writes may miss each other. They are then a conflict, even if one followed the other.',
    `Reads ${survive(readsSurvive)}. Writes ${survive(writesSurvive)}.`,
    lostDisksSurvived === 0
      ? 'One lost disk may lose an acknowledged write.'
      : `An acknowledged write survives ${lostDisksSurvived} lost ${lostDisksSurvived === 1 ? 'disk' : 'disks'}.`,
  ]
    .filter((sentence) => sentence !== false)
    .join(' ')
  return { readsSeeWrites: r + w > n && !isSloppy, readsSurvive, writesSurvive, lostDisksSurvived, text }
}

function survive(replicas: number): string {
  if (replicas === 0) return 'stop when a replica is down'
  return `continue with ${replicas} ${replicas === 1 ? 'replica' : 'replicas'} down`
}
