// A node applies nothing after a restart until it hears of a quorum, so its model is as old as its snapshot. A backup without a quorum
// therefore replays the rest of the log on a scratch model. That may include the last writes that were never acknowledged.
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
  const rest = commandsOf(host)
  if (rest.length === 0) return host.model
  const model = host.model.fork()
  function* replay(): Generator<void> {
    for (const data of rest) {
      try {
        model.apply(host.mayHaveLiars ? decodeClientCommand(data) : decodeLoggedCommand(data))
      } catch (error) {
        // A lying member may have ordered bytes that are no command. Replicas skip them too.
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
