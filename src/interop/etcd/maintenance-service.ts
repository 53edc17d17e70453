// etcd's Maintenance service: status, alarms, hashes, snapshots and moving the leader.
import { pollUntil } from '../../core/contracts/waiting.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import { requireCapability } from '../../cluster/node/cluster-protocol.ts'
import { StateDigest } from '../../core/model/state-digest.ts'
import { clientKeysStart } from '../../core/model/system-keys.ts'
import { alarmAction, alarmType, maintenanceMethods as methods } from './admin-messages.ts'
import { isVoter } from './cluster-service.ts'
import type { EtcdCall } from './etcd-call.ts'
import { snapshotOf } from './etcd-snapshot.ts'
import { etcdError } from './etcd-status.ts'
import { GrpcError } from './grpc/grpc-error.ts'
import { Operator } from './operator.ts'
import { capped } from './ranges.ts'
import { type Handler, serverStream, unary } from './service.ts'

/** The etcd release whose API we serve. Clients choose features by it: from this one on, they trust watch progress. */
export const etcdVersion = '3.5.13'

const keysHashedPerTurn = 2_000
const leaderPolling = { everyMs: 10, timeoutMs: 7_000 }

export const maintenanceService: readonly Handler[] = [
  unary(methods.status, (_, call) => {
    const { node } = call
    const { leader, term, commitIndex, appliedIndex } = node.host.group.status()
    const { bytes } = node.host.space
    const errors = [
      ...(leader === 0 ? [etcdError('noLeader').message] : []),
      ...(isFull(node) ? [`memberID:${node.id} alarm:NOSPACE `] : []),
    ]
    return {
      header: call.header(),
      version: etcdVersion,
      dbSize: bytes,
      dbSizeInUse: bytes,
      leader,
      raftIndex: commitIndex,
      raftTerm: term,
      raftAppliedIndex: appliedIndex,
      errors,
      isLearner: !isVoter(call, node.id),
    }
  }),
  unary(methods.alarm, async ({ action }, call) => {
    const { node } = call
    const alarms = isFull(node) ? [{ memberId: node.id, alarm: alarmType.noSpace }] : []
    if (action === alarmAction.get) return { header: call.header(), alarms }
    const message = 'althing: an alarm shows that the store is full, and cannot be raised by hand'
    if (action !== alarmAction.deactivate) throw new GrpcError('unimplemented', message)
    await Operator.admit(call, 'alarm.disarm')
    if (isFull(node)) throw etcdError('noSpace')
    return { header: call.header() }
  }),
  // There is nothing to do, because the store frees its room by itself.
  unary(methods.defragment, async (_, call) => {
    await Operator.admit(call, 'defragment')
    return { header: call.header() }
  }),
  unary(methods.hash, (_, call) => hashAt(call, 0)),
  unary(methods.hashKv, ({ revision }, call) => hashAt(call, revision)),
  serverStream(methods.snapshot, (_, call) => snapshotOf(call)),
  unary(methods.moveLeader, async ({ id }, call) => {
    await moveLeader(call, id)
    return { header: call.header() }
  }),
]

/** Whether writes are refused for lack of room, by the quota or by this node's disk. */
export function isFull(node: ClusterNode): boolean {
  return node.host.space.state === 'full'
}

/** Hashes the clients' keys in this node's own replica, at one revision. 0 means the newest. */
async function hashAt(call: EtcdCall, requestedRevision: number) {
  await Operator.admit(call, 'replicas.hash')
  const { node, world } = call.endpoint.endpointHost
  const revision = requestedRevision > 0 ? capped(requestedRevision) : node.host.model.revision
  const digest = new StateDigest()
  for (let key = clientKeysStart; ;) {
    const { kvs, more } = node.host.model.range({ key, end: null, revision, limit: keysHashedPerTurn })
    for (const kv of kvs) digest.addVersion(kv)
    if (!more) break
    key = `${kvs.at(-1)?.key}\0`
    await new Promise<void>((resolve) => world.timers.immediate(resolve))
    call.signal.throwIfAborted()
  }
  const { compactRevision } = node.host.model
  return { header: call.header(), hash: digest.lanes[0], compactRevision, hashRevision: revision }
}

async function moveLeader(call: EtcdCall, to: number): Promise<void> {
  const { node, world } = call.endpoint.endpointHost
  const { group } = node.host
  const operator = await Operator.admit(call, 'transfer-leadership')
  if (group.role !== 'leader') throw etcdError('notLeader')
  if (!isVoter(call, to)) throw etcdError('badTransferee')
  if (to === node.id) return
  await operator.audited('transfer-leadership', to, async () => {
    requireCapability(node.protocol, 'transfer', 'choose the leader')
    group.transferLeadership(to)
  })
  if (!(await pollUntil(world, () => group.leader === to, { ...leaderPolling, signal: call.signal })))
    throw etcdError('timeout')
}
