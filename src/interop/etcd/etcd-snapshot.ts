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

/** etcdctl takes a file for whole if its size is that of 512-byte sectors and a SHA-256. */
const sectorBytes = 512
const checksumBytes = 32
/** Well below the 4 MiB that gRPC's clients accept by default. */
const maxBlobBytes = 1024 * 1024

/** The size is not known beforehand, so `remainingBytes` counts the next piece only. It is 0 in the last one, by which some clients stop. */
export async function* snapshotOf(
  call: EtcdCall,
): AsyncGenerator<{ header: ResponseHeader; remainingBytes: number; blob: Uint8Array }> {
  let held: Uint8Array | undefined
  for await (const bytes of backupOf(call)) {
    for (let offset = 0; offset < bytes.byteLength; offset += maxBlobBytes) {
      const next = bytes.subarray(offset, offset + maxBlobBytes)
      if (held !== undefined) yield { header: call.header(), remainingBytes: next.byteLength, blob: held }
      held = next
    }
  }
  if (held !== undefined) yield { header: call.header(), remainingBytes: 0, blob: held }
}

/** What `althing backup` would write: the store with its topics, sharded stores and blobs. */
async function* backupOf(call: EtcdCall): AsyncGenerator<Uint8Array> {
  const { endpointHost } = call.endpoint
  const { node, world } = endpointHost
  const operator = await Operator.admit(call, 'backup.begin')
  const here: CalledNode = {
    operate: (name, argument = null) =>
      name === 'backup.begin'
        ? operator.operate(name, argument)
        : node.callsOf(node.id).operate(name, argument),
  }
  const backup = endpointHost.takeBackup({
    groups: [{ group: ownGroup, node: here }],
    takenAtMs: world.clock.wallMs(),
    nodeOf: copiesOf(endpointHost),
    openSharded: (name) => new NodeStores(endpointHost, declaredAdapters()).openSharded(call.principal, name),
    padding: (bytes) => (sectorBytes + checksumBytes - (bytes % sectorBytes)) % sectorBytes,
  })
  try {
    for (;;) {
      const next = await backup.next()
      if (next.done === true) return await record(endpointHost, next.value)
      adminName(call, 'backup.read')
      yield Buffer.concat(next.value)
    }
  } finally {
    await backup.return(undefined as never)
  }
}

/** Finds a node that has a copy of a group: this one if it has. The others are asked once, when the first such group comes up. */
function copiesOf({ node }: EndpointHost): (group: number) => Promise<CalledNode | undefined> {
  const groupsOf = async (member: number) => {
    const groups = await node
      .callsOf(member)
      .operate('node.groups')
      .catch(() => [])
    return (groups as unknown as GroupStatus[]).map(({ id, appliedIndex }) => ({
      group: id,
      member,
      appliedIndex,
    }))
  }
  let copies: Awaited<ReturnType<typeof groupsOf>> | undefined
  return async (group) => {
    if (node.copies.has(group)) return node.callsOf(node.id)
    copies ??= (await Promise.all(node.members.map(({ id }) => groupsOf(id))))
      .flat()
      .sort((a, b) => b.appliedIndex - a.appliedIndex)
    const copy = copies.find((each) => each.group === group)
    return copy && node.callsOf(copy.member)
  }
}

/** So that the age of the last backup can be watched. The backup is good without it. */
async function record({ node, world }: EndpointHost, taken: TakenBackup): Promise<void> {
  try {
    await reportBackup(node.callsOf(node.host.group.leader), taken)
  } catch (error) {
    world.logger.log(
      'warn',
      'the etcd snapshot was taken, but the cluster could not record it as its latest backup',
      { reason: errorText(error) },
    )
  }
}
