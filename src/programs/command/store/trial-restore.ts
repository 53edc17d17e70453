import { withClosing } from '../../../core/base/ending-with.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { Connection, World } from '../../../core/contracts/world.ts'
import { backupState } from '../../../cluster/backup/backup-state.ts'
import { planRestore } from '../../backup/restore-backup.ts'
import { readBack } from '../../inventory/read-back.ts'
import { storeDirectory } from '../../../engines/open/data-folder.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { InProcessLine } from '../../../world/in-process-connection.ts'
import { makeFolder } from './restored-folder.ts'
import { openClusterNode } from '../../../blocks/open-node.ts'
import { openClusterStore } from '../../../blocks/open-stores.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { declaredBackups } from '../../backup/declared-backups.ts'
import { openExistingShards } from '../../../engines/cluster/cluster-store.ts'
import { declaredAdapters } from '../../../blocks/declared-adapters.ts'
import type { BackupPart, RestoredGroup, VerifiedBackup } from '../../../server/backup/backup-types.ts'

export interface ReadStore extends Pick<Awaited<ReturnType<typeof readBack>>, 'holdings' | 'problems'> {
  readonly store: string
}

const address = 'trial.invalid:7400'
const cluster = { clusterId: 'trial', members: [{ id: 1, address }] }
const client = { endpoints: [address], timeoutMs: 60_000 }

/** Restores a backup into `folder`, starts a node on it, and reads the data of every block in every store. */
export async function trialRestore(
  backup: VerifiedBackup,
  folder: string,
  readAgain: () => AsyncIterable<BackupPart>,
): Promise<ReadStore[]> {
  // Without users, the node asks for no login.
  const groups = backup.groups.map((each) => ({ ...each, state: backupState(each.state, true) }))
  const plan = planRestore({ ...backup, groups }, { members: cluster.members, blobsElsewhere: true })
  await makeFolder(folder, { clusterId: cluster.clusterId, nodeId: 1 }, plan, readAgain)
  const world = isolatedWorld(folder)
  const defaultStore = plan.groups[0] as RestoredGroup
  const results: ReadStore[] = []
  const readStore = async (name: string, store: Store, state?: StoreState) => {
    const without = declaredBackups().flatMap(
      (each) => each.unreadIn?.({ name, state }, defaultStore.state, backup) ?? [],
    )
    const { holdings, problems } = await withClosing(store, () => readBack(store, world, { without }))
    results.push({ store: name, holdings, problems })
  }
  const node = await openClusterNode({ ...cluster, world, id: 1, directory: storeDirectory })
  await withClosing(node, async () => {
    for (const { id, name, state } of plan.groups)
      await readStore(name, openClusterStore(world, { ...client, group: id === 1 ? undefined : name }), state)
    for (const name of declaredBackups().flatMap((each) => each.storesIn?.(backup) ?? []))
      await readStore(name, await openExistingShards(world, client, name, declaredAdapters()))
  })
  return results
}

/** A world that opens no port and reaches no other machine: every connection leads to the one listener. */
function isolatedWorld(folder: string): World {
  const line = new InProcessLine(address)
  let listener: ((connection: Connection) => void) | undefined
  return {
    ...quietWorld(folder),
    network: {
      async listen(_, accept) {
        listener = accept
        return { address, close: async () => void (listener = undefined) }
      },
      async connect() {
        if (listener === undefined)
          throw refusal('unavailable', 'the temporary node that verifies the backup stopped unexpectedly')
        return line.connect(listener)
      },
    },
    threads: {
      start() {
        throw refusal(
          'unavailable',
          'a trial restore cannot start threads, because they would use the real network',
        )
      },
    },
  }
}
