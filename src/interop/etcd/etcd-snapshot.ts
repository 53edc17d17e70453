// etcd's Snapshot call. The file that it streams is an Althing backup, padded so that etcdctl accepts it.
import { errorText } from '../../core/base/error-text.ts'
import { reportBackup } from '../../server/backup/report-backup.ts'
import type { GroupStatus } from '../../cluster/node/node-status.ts'
import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import { ownGroup } from '../../cluster/groups/group-host.ts'
import { NodeStores } from '../../server/node-stores.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import type { EtcdCall, ResponseHeader } from './etcd-call.ts'
import { adminName, Operator } from './operator.ts'
import { declaredAdapters } from '../../blocks/declared-adapters.ts'
import type { TakenBackup } from '../../server/backup/backup-types.ts'

/** etcdctl accepts a file as complete if its size is a multiple of 512 bytes, plus a SHA-256. */
const sectorBytes = 512
const checksumBytes = 32
/** Well below the 4 MiB that gRPC's clients accept by default. */
const maxBlobBytes = 1024 * 1024

// Streams the backup in pieces. Its size is not known beforehand, so `remainingBytes` counts only the next piece. It
// is 0 in the last piece, which is how some clients know to stop.
export async function* snapshotOf(
  call: EtcdCall,
): AsyncGenerator<{ header: ResponseHeader; remainingBytes: number; blob: Uint8Array }> {
  let previousPiece: Uint8Array | undefined
  for await (const bytes of backupOf(call)) {
    for (let offset = 0; offset < bytes.byteLength; offset += maxBlobBytes) {
      const next = bytes.subarray(offset, offset + maxBlobBytes)
      if (previousPiece !== undefined)
        yield { header: call.header(), remainingBytes: next.byteLength, blob: previousPiece }
      previousPiece = next
    }
  }
  if (previousPiece !== undefined) yield { header: call.header(), remainingBytes: 0, blob: previousPiece }
}

/** Yields the bytes that `althing backup` would write: the store with its topics, sharded stores and blobs. */
async function* backupOf(call: EtcdCall): AsyncGenerator<Uint8Array> {
  const { endpointHost } = call.endpoint
  const { node, world } = endpointHost
  const operator = await Operator.admit(call, 'backup.begin')
  const thisNode: CalledNode = {
    operate: (name, argument = null) =>
      name === 'backup.begin'
        ? operator.operate(name, argument)
        : node.callsOf(node.id).operate(name, argument),
  }
  const backup = endpointHost.takeBackup({
    groups: [{ group: ownGroup, node: thisNode }],
    takenAtMs: world.clock.wallMs(),
    nodeOf: replicaFinder(endpointHost),
    openSharded: (name) => new NodeStores(endpointHost, declaredAdapters()).openSharded(call.principal, name),
    padding: (bytes) => (sectorBytes + checksumBytes - (bytes % sectorBytes)) % sectorBytes,
  })
  try {
    for (;;) {
      const next = await backup.next()
      if (next.done === true) return await recordBackup(endpointHost, next.value)
      // Throws if the caller has lost its permission meanwhile.
      adminName(call, 'backup.read')
      yield Buffer.concat(next.value)
    }
  } finally {
    await backup.return(undefined as never)
  }
}

/** Returns a function that finds a node with a replica of a group, preferably this one. It asks the others once. */
function replicaFinder({ node }: EndpointHost): (group: number) => Promise<CalledNode | undefined> {
  const groupsOf = async (member: number) => {
    const groups = await node
      .callsOf(member)
      .operate('node.groups')
      .catch(() => [])
    const statuses = groups as unknown as GroupStatus[]
    return statuses.map(({ id, appliedIndex }) => ({ group: id, member, appliedIndex }))
  }
  let replicas: Awaited<ReturnType<typeof groupsOf>> | undefined
  return async (group) => {
    if (node.copies.has(group)) return node.callsOf(node.id)
    replicas ??= (await Promise.all(node.members.map(({ id }) => groupsOf(id))))
      .flat()
      .sort((a, b) => b.appliedIndex - a.appliedIndex)
    const replica = replicas.find((each) => each.group === group)
    return replica && node.callsOf(replica.member)
  }
}

/** Records the backup, so that the age of the last one can be monitored. The backup is valid without that. */
async function recordBackup({ node, world }: EndpointHost, taken: TakenBackup): Promise<void> {
  try {
    await reportBackup(node.callsOf(node.host.group.leader), taken)
  } catch (error) {
    const message = 'the etcd snapshot was taken, but the cluster could not record it as its latest backup'
    world.logger.log('warn', message, { reason: errorText(error) })
  }
}
