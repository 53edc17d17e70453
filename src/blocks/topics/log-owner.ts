import { deleteKey } from '../../core/block/key-operations.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import type { Log } from '../../core/contracts/log.ts'
import { readSeals, sealedError } from '../../core/contracts/seals.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { storedSegments } from '../../core/messages/stored-names.ts'
import { checkOwner, noteAddress, notesKey } from './log-mark.ts'
import { LogPairing } from './log-pairing.ts'
import { topicsPrefix } from './topic-keys.ts'
import { recordKey } from './unmoved-topic.ts'

/** Closes the log and rejects with `conflict` if it belongs to another copy of the store. */
export async function ownedLog(store: Store, world: World, log: Log): Promise<Log> {
  const hasCopies = store.control?.incarnation !== undefined
  const isPaired = store.control?.serverRuns !== undefined && log.shared !== undefined
  if (log.place === undefined || !(hasCopies || isPaired)) return log
  const pairing = new LogPairing(store, world, log)
  try {
    if (hasCopies && !(await checkOwner(store, log, (error) => pairing.failed(error))))
      // A role that only reads must not wait for it.
      void noteAddress(store, log.place).catch((error: unknown) =>
        reportFailure(world, 'could not record which log this store uses', error),
      )
    return await pairing.guarded()
  } catch (error) {
    await log.close()
    throw error
  }
}

export async function adoptLog(store: Store, place: string): Promise<void> {
  await store.txn({ then: [deleteKey(notesKey)] })
  for (const topic of await storedSegments(store, topicsPrefix, {}))
    await store.txn({ then: [deleteKey(recordKey(topic))] })
  await noteAddress(store, place)
}

/** Once the topics have moved without the store, its positions count in the new log. A reader of the old one would overwrite them. */
export async function assertNotMoved(store: Store, call: CallOptions): Promise<void> {
  // A cluster's nodes refuse the readers themselves, and would audit each denied read of the seal.
  if (store.hasRole !== undefined) return
  const seals = await readSeals(store, { ...call, consistency: 'serializable' })
  if (seals.log !== undefined && seals.log !== seals.store) throw sealedError(seals.log)
}
