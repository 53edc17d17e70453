// After a migration, the old store is sealed: it refuses writes with a note that names the new one. Reads still work.
import { decorated } from '../base/decorated.ts'
import { objectFromBytes } from '../base/json-bytes.ts'
import { type AlthingError, ifError, refusal } from './errors.ts'
import type { KeyRange, KeyValue, Operation, ReadOptions, Store } from './store.ts'

/** The parts that are sealed separately. `store` covers the keys and the jobs. */
export const sealedParts = ['store', 'log', 'blobs'] as const
export type SealedPart = (typeof sealedParts)[number]
/** The forwarding note of each sealed part. */
export type Seals = Readonly<Partial<Record<SealedPart, string>>>

/** A migration records its progress under this key, in both stores. The byte 0x01 sorts it before the users' keys. */
export const migrationKey = '\u0001althing/migration'
export const sealKey = '\u0001althing/migration-seal'
/** A migration rewrites this key until the new store's revision has passed the old one's. */
export const raiseKey = '\u0001althing/migration-revision'

export function sealsIn(kv: KeyValue | undefined): Seals {
  return (kv && objectFromBytes<Seals>(kv.value)) ?? {}
}

export async function readSeals(store: Store, call?: ReadOptions): Promise<Seals> {
  return sealsIn((await store.range({ key: sealKey }, call).catch(ifError('permission-denied')))?.kvs[0])
}

/** The error of a refused write. Every release treats its code as one that only an operator can fix. */
export function sealedError(note: string): AlthingError {
  return refusal('permission-denied', note)
}

/** Whether a seal forbids the operation. The cluster's and the migration's keys sort before it, and stay writable. */
export function breaksSeal(operation: Operation): boolean {
  if (operation.op === 'range') return false
  const { key, end = key }: KeyRange = operation
  return end === null || end > sealKey
}

/** Makes a client refuse its `writes` methods, for servers that cannot be sealed. */
export function withSeal<T extends object>(client: T, writes: readonly (keyof T)[], note?: string): T {
  if (note === undefined) return client
  const refuse = () => Promise.reject(sealedError(note))
  return decorated(client, Object.fromEntries(writes.map((name) => [name, refuse])) as Partial<T>)
}
