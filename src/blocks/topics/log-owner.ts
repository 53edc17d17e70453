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

/** Returns the log with ownership checks. If another copy of the store owns it, closes it and throws `conflict`. */
export async function ownedLog(store: Store, world: World, log: Log): Promise<Log> {
  const canTellCopiesApart = store.control?.incarnation !== undefined
  const isPaired = store.control?.serverRuns !== undefined && log.shared !== undefined
  if (log.place === undefined || !(canTellCopiesApart || isPaired)) return log
  const pairing = new LogPairing(store, world, log)
  try {
    if (canTellCopiesApart && !(await checkOwner(store, log, (error) => pairing.failed(error))))
      // Not awaited, so that a read-only role is not held up by this write.
      void noteAddress(store, log.place).catch((error: unknown) =>
        reportFailure(world, 'could not record which log this store uses', error),
      )
    return await pairing.guarded()
  } catch (error) {
    await log.close()
    throw error
  }
}

/** Makes this store the owner of the log at `place`, forgetting its notes and topic records. */
export async function adoptLog(store: Store, place: string): Promise<void> {
  await store.txn({ then: [deleteKey(notesKey)] })
  for (const topic of await storedSegments(store, topicsPrefix, {}))
    await store.txn({ then: [deleteKey(recordKey(topic))] })
  await noteAddress(store, place)
}

/** Throws if the topics were migrated without the store, whose offsets then refer to the new log. */
export async function assertNotMoved(store: Store, call: CallOptions): Promise<void> {
  // A migration leaves a seal. A cluster's nodes check it themselves, and would audit each denied read of it.
  if (store.hasRole !== undefined) return
  const seals = await readSeals(store, { ...call, consistency: 'serializable' })
  if (seals.log !== undefined && seals.log !== seals.store) throw sealedError(seals.log)
}
