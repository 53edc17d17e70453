// Kafka has no place for a record of ours. So only the store notes which of its incarnations uses a log.
import { putJson, recordIn } from '../../core/block/key-operations.ts'
import { diverged } from '../../core/block/pairing.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import type { Log } from '../../core/contracts/log.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { writersPrefix } from './topic-keys.ts'

const keyOf = (place: string): string => `${writersPrefix}logs/${encodeURIComponent(place).slice(0, 400)}`

/** Closes the log and rejects with `conflict` if the store is a copy of one that used it. */
export async function ownedLog(store: Store, world: World, log: Log): Promise<Log> {
  if (log.place === undefined || store.incarnation === undefined) return log
  try {
    const [{ copy }, { kvs }] = await Promise.all([
      store.incarnation(),
      store.range({ key: keyOf(log.place) }),
    ])
    if (kvs[0] === undefined)
      // A role that only reads must not wait for it.
      void adoptLog(store, log.place).catch((error: unknown) =>
        reportFailure(world, 'could not record which log this store uses', error),
      )
    else if (copy !== undefined && recordIn(kvs[0]) !== copy)
      throw diverged(
        `the log at ${log.place} belongs to another copy of this store. Give a clone a log of its own. If the original is gone, run \`althing topics adopt\``,
      )
    return log
  } catch (error) {
    await log.close()
    throw error
  }
}

export async function adoptLog(store: Store, place: string): Promise<void> {
  await store.txn({ then: [putJson(keyOf(place), (await store.incarnation?.())?.copy ?? '')] })
}
