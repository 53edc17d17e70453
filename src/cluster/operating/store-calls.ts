import { refusal } from '../../core/contracts/errors.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { HostedGroup } from '../backup/backup-calls.ts'
import { fieldsOf, requiredWhole } from './call-fields.ts'
import type { Caller, OperatorCalls, Plain } from './operator-calls.ts'
import type { CalledNode } from './operator-links.ts'

export interface StoreCallsOptions {
  /** The key-value groups that currently have a replica on this node. */
  groups(): readonly HostedGroup[]
  callsOf(node: NodeId): CalledNode
}

/**
 * Registers the admin operations on a store's quota. `group` is a name or an ID, by default the default store.
 *
 *     store.space     { group }               -> { bytes, quotaBytes, historyBytes, state, reason }, of this node's replica
 *     store.set-quota { group, quotaBytes }   -> { quotaBytes }, forwarded to the leader
 */
export function registerStoreCalls(operators: OperatorCalls, options: StoreCallsOptions): void {
  operators.register({
    'store.space': async (argument) => {
      const { host } = findGroup(options.groups(), fieldsOf(argument, fieldNames)['group'])
      return { ...host.space, historyBytes: host.model.stats.historyBytes }
    },
    'store.set-quota': (argument, caller) => setQuota(options, argument, caller),
  })
}

const fieldNames = ['group', 'quotaBytes']

async function setQuota(options: StoreCallsOptions, argument: Plain, caller: Caller): Promise<Plain> {
  const fields = fieldsOf(argument, fieldNames)
  const { host } = findGroup(options.groups(), fields['group'])
  const { role, leader } = host.group
  if (role !== 'leader' && leader !== 0 && caller.isForwarded !== true) {
    return await options.callsOf(leader).operate('store.set-quota', argument)
  }
  const quotaBytes = requiredWhole(fields, 'quotaBytes')
  return await new Promise<Plain>((resolve, reject) => {
    host.setQuota(quotaBytes, (error, set) => {
      if (set === undefined || error !== undefined) reject(error)
      else resolve({ ...set })
    })
  })
}

/** Finds a group by its name or ID, by default the default store. Throws `not-found`. */
export function findGroup<Group extends HostedGroup>(groups: readonly Group[], group: unknown = 1): Group {
  const hosted = groups.find((candidate) => candidate.group === group || candidate.name === group)
  if (hosted !== undefined) return hosted
  throw refusal('not-found', `this node has no replica of group ${String(group)}`)
}
