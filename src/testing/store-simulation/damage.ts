import { errorText } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { KnownMembers } from '../../cluster/members/known-members.ts'
import type { World } from '../../core/contracts/world.ts'
import type { RestoredState } from '../../protocols/raft/types.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import { type NodeStorage, openNodeStorage } from '../../cluster/storage/node-storage.ts'
import type { Member } from '../invariants/cluster-view.ts'
import type { DurableState } from '../invariants/durable-state.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { Damage } from '../world/simulated-disk.ts'
import type { GroupUnderTest } from './group-under-test.ts'

/** `refused`: the node noticed the damage, and stopped. `harmless`: the damage hit no data, and nothing is missing. */
export type DamageVerdict = 'refused' | 'harmless' | InvariantViolation

const name = 'damage-is-found'

/**
 * Opens a damaged disk without joining the cluster. Corruption must never be skipped: either the node refuses the
 * disk, and names the file and an offset, or every group still has everything that it had called durable.
 */
export async function judgeDamage(
  world: World,
  directory: string,
  identity: { readonly clusterId: string; readonly nodeId: number },
  damage: Damage,
  groups: ReadonlyMap<GroupId, GroupUnderTest>,
): Promise<DamageVerdict> {
  try {
    const node = await openNodeStorage(world, directory, { identity })
    await KnownMembers.read(world, directory)
    await readSnapshots(node)
    await node.close()
    for (const [id, { view }] of groups) {
      const member = view.members.get(identity.nodeId)
      const verdict = member && judgeGroup(node.groups.get(id)?.restored, damage, member)
      if (verdict instanceof InvariantViolation) return verdict
    }
    return 'harmless'
  } catch (error) {
    return judgeRefusal(error, damage)
  }
}

/**
 * Topic records, blob blocks and keys on disk are too many to check at a start. Damage shows only when they are read.
 */
export function isReadOnDemand({ path }: Damage): boolean {
  return path.endsWith('.segment') || path.endsWith('.block') || path.endsWith('.engine')
}

async function readSnapshots(node: NodeStorage): Promise<void> {
  for (const { storage } of node.groups.values()) {
    const reader = await storage.openSnapshot()
    if (reader === undefined) continue
    for await (const chunk of reader.chunks()) void chunk
    await reader.close()
  }
}

/** Checks that a node which stops for a damaged disk names the file and an offset. */
export function judgeRefusal(error: unknown, { path, byteOffset }: Damage): 'refused' | InvariantViolation {
  // Another fault of the same disk came first. The outcome is unknown, and the node stays out.
  if (isAlthingError(error, 'disk-failed')) return 'refused'
  if (!isAlthingError(error, 'corrupt')) {
    const message = errorText(error)
    return new InvariantViolation(name, `damage to ${path} at ${byteOffset} stops the node with: ${message}`)
  }
  const file = error.details?.['file']
  const offset = error.details?.['offset']
  // A storage engine does not report the offset of a record.
  if (typeof file === 'string' && (typeof offset === 'number' || path.endsWith('.engine'))) return 'refused'
  return new InvariantViolation(
    name,
    `the error for the damaged file ${path} names no file and offset: ${error.message}`,
  )
}

function judgeGroup(restored: RestoredState | undefined, damage: Damage, { durable }: Member): DamageVerdict {
  // A missing replica may have been removed on purpose. That is checked when the node opens it.
  if (restored === undefined) return 'harmless'
  // A write in flight may have replaced entries.
  for (const possible of durable.possibilities())
    if (judgeLog(restored, damage, possible) === 'harmless') return 'harmless'
  return judgeLog(restored, damage, durable)
}

/** Compares indexes and terms as the disk holds them, so it works for every protocol. */
function judgeLog(restored: RestoredState, damage: Damage, durable: DurableState): DamageVerdict {
  const { hardState, snapshot, entries } = restored
  const where = `damage to ${damage.path} at ${damage.byteOffset} was not detected`
  if (hardState.term < durable.term)
    return new InvariantViolation(name, `${where}, and the node restarted with an older election term`)
  const terms = new Map(entries.map(({ index, term }) => [index, term]))
  const firstIndex = entries[0]?.index ?? (snapshot?.index ?? 0) + 1
  const snapshotIndex = snapshot?.index ?? 0
  for (let index = Math.max(firstIndex, snapshotIndex + 1); index <= durable.lastIndex; index++) {
    if (durable.termAt(index) === undefined || terms.get(index) === durable.termAt(index)) continue
    return new InvariantViolation(
      name,
      `${where}, and entry ${index} of term ${durable.termAt(index)} is gone`,
    )
  }
  const firstCoveredIndex = Math.min(snapshotIndex + 1, firstIndex)
  if (firstCoveredIndex > 1 && snapshotIndex === 0)
    return new InvariantViolation(name, `${where}, and the snapshot is gone`)
  return 'harmless'
}
