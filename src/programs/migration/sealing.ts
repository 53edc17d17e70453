// A seal makes a migrated store, its topics or its blobs refuse writes, with a note that names the new place.
import { deleteKey, putJson } from '../../core/block/key-operations.ts'
import { readSeals, sealedParts, sealKey, type Seals } from '../../core/contracts/seals.ts'
import type { Store } from '../../core/contracts/store.ts'

export function forwardingNote(what: string, place: string, advice: string): string {
  return `${what} moved to ${place}: ${advice}. To write here again, run althing unseal`
}

/** Sets exactly these seals. It can be repeated after a crash, since the key lists every seal that may be set. */
export async function setSeals(store: Store, seals: Seals): Promise<void> {
  const before = await readSeals(store)
  const changed = sealedParts.filter((part) => before[part] !== seals[part])
  const sealed = sealedParts.filter((part) => seals[part] !== undefined)
  for (const part of changed) if (before[part] !== undefined) await store.control?.seal?.(part)
  if (changed.length > 0)
    await store.txn({ then: [sealed.length > 0 ? putJson(sealKey, seals) : deleteKey(sealKey)] })
  for (const part of sealed) await store.control?.seal?.(part, seals[part])
}

/** Adds seals before a move's last check, so that no write slips in after it. If `finish` fails, they are lifted. */
export async function sealBefore<T>(store: Store, seals: Seals, finish: () => Promise<T>): Promise<T> {
  const before = await readSeals(store)
  try {
    await setSeals(store, { ...seals, ...before })
    return await finish()
  } catch (error) {
    await setSeals(store, before)
    throw error
  }
}
