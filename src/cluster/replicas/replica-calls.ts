import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { encodeCommand } from '../../core/model/codec.ts'
import type { StoreReply } from '../../core/model/types.ts'
import type { HostedGroup } from '../backup/backup-calls.ts'
import { findGroup } from '../operating/store-calls.ts'
import { fieldsOf, requiredText, requiredWhole } from '../operating/call-fields.ts'
import type { OperatorCalls, Plain } from '../operating/operator-calls.ts'
import { type CheckpointLog, type ReplicaHash } from './checkpoint-log.ts'
import { isDamaged } from './compare-replicas.ts'

export interface CheckedGroup extends HostedGroup {
  readonly checkpoints: CheckpointLog
}

export interface ReplicaCallsOptions {
  groups(): readonly CheckedGroup[]
  /** Stops the node, because one of its replicas is faulty. */
  fail(error: AlthingError): void
}

/**
 * Registers the admin operations with which a group's replicas are compared.
 *
 *     replicas.checkpoint { group }          on its leader -> { index }: where every replica hashes its state
 *     replicas.hash       { group, index }   -> { index, revision, hash, sessionsHash, recomputed } or { problem }
 *     replicas.condemn    { group, index, hash, sessionsHash }: the majority's state; a replica that differs stops
 */
export function registerReplicaCalls(operators: OperatorCalls, options: ReplicaCallsOptions): void {
  operators.register({
    'replicas.checkpoint': (argument) => checkpoint(options, argument),
    'replicas.hash': async (argument) => hashAt(options, argument),
    'replicas.condemn': async (argument) => condemn(options, argument),
  })
}

async function checkpoint(options: ReplicaCallsOptions, argument: Plain): Promise<Plain> {
  const { host } = groupOf(options, argument)
  const command = { type: 'checkpoint' } as const
  const index = await new Promise<number>((resolve, reject) => {
    host.group.propose(encodeCommand(command), command, (result) => {
      if (!result.ok) reject(result.error)
      else if (!(result.reply as StoreReply).ok)
        reject(refusal('internal', 'the store rejected the checkpoint for a replica consistency check'))
      else resolve(result.index)
    })
  })
  return { index }
}

function hashAt(options: ReplicaCallsOptions, argument: Plain): Plain {
  const { host, checkpoints } = groupOf(options, argument)
  const index = requiredWhole(fieldsOf(argument, ['group', 'index']), 'index')
  const hash = checkpoints.at(index)
  if (hash !== undefined) return { ...hash }
  const { appliedIndex } = host.group
  if (appliedIndex < index)
    return { problem: `it has applied ${appliedIndex} of ${index} entries`, isWaiting: true }
  return {
    problem:
      'it has no hash for that log entry: it has since restarted or loaded a snapshot, or was busy with a large delete',
    isWaiting: false,
  }
}

function condemn(options: ReplicaCallsOptions, argument: Plain): Plain {
  const { group, checkpoints } = groupOf(options, argument)
  const fields = fieldsOf(argument, ['group', 'index', 'hash', 'sessionsHash'])
  const local = checkpoints.at(requiredWhole(fields, 'index'))
  if (local === undefined) return { isStopped: false }
  const fault = faultOf(local, requiredText(fields, 'hash'), requiredText(fields, 'sessionsHash'))
  if (fault === undefined) return { isStopped: false }
  const advice =
    "replace this node with 'althing member replace', or on pbft restore a backup (docs/operations/cluster.md)"
  const problem = `the replica of group ${group} on this node ${fault} at entry ${local.index}: ${advice}`
  options.fail(new AlthingError('corrupt', problem))
  return { isStopped: true }
}

function faultOf(local: ReplicaHash, hash: string, sessionsHash: string): string | undefined {
  if (isDamaged(local)) return 'was damaged in memory'
  if (local.hash !== hash || local.sessionsHash !== sessionsHash) return 'differs from most others'
  return undefined
}

function groupOf(options: ReplicaCallsOptions, argument: Plain): CheckedGroup {
  return findGroup(options.groups(), fieldsOf(argument, ['group', 'index', 'hash', 'sessionsHash'])['group'])
}
