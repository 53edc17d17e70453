import { isAbsent, putJson, readKeys, recordIn } from '../../../core/block/key-operations.ts'
import { type LogNotes, logNotesPrefix } from '../../../core/contracts/log.ts'
import type { Store } from '../../../core/contracts/store.ts'

/** The notes by which a store recognises its log (see `log-pairing.ts`). On Redis, NATS or a cluster, it is one key. */
export function storeNotes(store: Store, id: string): LogNotes {
  const key = logNotesPrefix + id
  return {
    serverNames: async () => store.control?.serverNames?.() ?? (await store.control?.serverRuns?.()) ?? [],
    async identity(proposed) {
      const [kv] = await readKeys(store, [key])
      if (kv !== undefined) return recordIn<string>(kv)
      await store.txn({ compare: [isAbsent(key)], then: [putJson(key, proposed)] })
      return await this.identity?.(proposed)
    },
    read: () => readKeys(store, [key]).then(([kv]) => new Map(kv && [['', recordIn<string>(kv)]])),
    write: async (_, text) => void (await store.txn({ then: [putJson(key, text)] })),
  }
}
