import { asAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { answerFields, type Fields } from '../operating/call-fields.ts'
import type { Plain } from '../operating/operator-calls.ts'
import type { CalledNode } from '../operating/operator-links.ts'
import { malformed } from '../client/protocol.ts'
import type { ReplicaHash } from './checkpoint-log.ts'
import {
  compareReplicas,
  faultyReplicas,
  type ReplicaAnswer,
  type ReplicaComparison,
} from './compare-replicas.ts'

export interface CheckGroupOptions {
  readonly world: World
  readonly group: number
  readonly name: string
  readonly leader: CalledNode
  /** Every replica of the group. */
  readonly replicas: readonly { readonly node: number; readonly call: CalledNode }[]
  /** The time for every replica to reach the checkpoint and compute its hash. Default: 60 seconds. */
  readonly timeoutMs?: number
  /** Whether to stop the nodes with faulty replicas, provided that a majority is sound. */
  readonly stopsFaulty?: boolean
}

const pollMs = 50

/**
 * Compares the hashes of a group's replicas at one log index, while the group keeps serving. Rejects if the leader
 * cannot write the checkpoint. A replica that does not answer gets the verdict `unknown`.
 */
export async function checkGroup(options: CheckGroupOptions): Promise<ReplicaComparison> {
  const { world, group, name, leader, replicas, timeoutMs = 60_000, stopsFaulty = false } = options
  const index = Number(answerFields(await leader.operate('replicas.checkpoint', { group }))['index'])
  if (!Number.isSafeInteger(index)) throw malformed('log index in the reply to a replica check')
  const deadlineMs = world.clock.monotonicMs() + timeoutMs
  const answers = await Promise.all(
    replicas.map(({ node, call }) => answerOf(world, node, call, { group, index }, deadlineMs)),
  )
  const comparison = compareReplicas({ group, name, index }, answers)
  if (stopsFaulty) await stopFaulty(comparison, replicas)
  return comparison
}

/** Polls a replica until it has recomputed its hash. At the deadline, the incremental hash alone is accepted. */
async function answerOf(
  world: World,
  node: number,
  call: CalledNode,
  checkpoint: { readonly group: number; readonly index: number },
  deadlineMs: number,
): Promise<ReplicaAnswer> {
  for (;;) {
    let answer: Fields
    try {
      answer = answerFields(await call.operate('replicas.hash', checkpoint))
    } catch (error) {
      return { node, problem: asAlthingError(error).message }
    }
    const hash = hashFrom(answer)
    const isLate = world.clock.monotonicMs() >= deadlineMs
    if (hash?.recomputed !== undefined || (isLate && hash !== undefined)) return { node, hash }
    if (hash === undefined && (isLate || answer['isWaiting'] !== true))
      return { node, problem: String(answer['problem']) }
    await pause(world, pollMs)
  }
}

function hashFrom(answer: Fields): ReplicaHash | undefined {
  const { index, revision, hash, sessionsHash, recomputed } = answer
  if (typeof hash !== 'string' || typeof sessionsHash !== 'string') return undefined
  const replicaHash = { index: Number(index), revision: Number(revision), hash, sessionsHash }
  return typeof recomputed === 'string' ? { ...replicaHash, recomputed } : replicaHash
}

async function stopFaulty(
  comparison: ReplicaComparison,
  replicas: CheckGroupOptions['replicas'],
): Promise<void> {
  const { group, index, agreed } = comparison
  if (agreed === undefined) return
  const argument: Plain = { group, index, hash: agreed.hash, sessionsHash: agreed.sessionsHash }
  for (const { node } of faultyReplicas(comparison)) {
    const call = replicas.find((replica) => replica.node === node)?.call
    // If the node cannot be reached, the next check finds the fault again.
    await call?.operate('replicas.condemn', argument).catch(() => {})
  }
}
