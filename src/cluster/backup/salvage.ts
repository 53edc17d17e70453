// Rebuilds a store's latest state without a quorum, for a backup. A restarted node applies nothing until it hears
// from a quorum, so this replays the rest of its log on a copy. That may include writes that were never acknowledged.
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { decodeLoggedCommand } from '../../core/model/bulk-txn.ts'
import { decodeClientCommand } from '../../core/model/codec.ts'
import { UnreadableKeys } from '../../core/model/layered-versions.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import { runInSlices } from '../replication/in-slices.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import type { StoreHost } from '../store/store-host.ts'

export async function salvageStore(world: World, host: StoreHost): Promise<StoreModel> {
  const unapplied = commandsOf(host)
  if (unapplied.length === 0) return host.model
  const model = host.model.fork()
  function* replay(): Generator<void> {
    for (const data of unapplied) {
      try {
        model.apply(host.mayHaveLiars ? decodeClientCommand(data) : decodeLoggedCommand(data))
      } catch (error) {
        // A Byzantine member may have ordered bytes that are no valid command. Replicas skip them too.
        if (!isAlthingError(error) || error.code === 'internal' || error instanceof UnreadableKeys)
          throw error
      }
      yield
    }
  }
  await runInSlices(world, replay(), () => true)
  return model
}

export function commandsOf({ group }: GroupCopy): Uint8Array[] {
  return (group.unapplied?.() ?? []).filter(({ kind }) => kind === 'command').map(({ data }) => data)
}
