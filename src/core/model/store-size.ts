import type { KeyValue, WatchEvent } from '../contracts/store.ts'

/**
 * Computes the size that counts against a store's quota. A version counts while it is current, or while the history
 * has the event that replaced it. Each version, event and lease also adds an overhead: about its size in memory,
 * measured with `npm run bench -- memory`. Sessions do not count, since they have their own limits. The size follows
 * from the state, so it is equal on all replicas.
 */
const versionOverheadBytes = 320
const eventOverheadBytes = 160
export const leaseBytes = 200

export function versionBytes(kv: Pick<KeyValue, 'key' | 'value'>): number {
  return kv.key.length + kv.value.length + versionOverheadBytes
}

/** Returns the quota size of many keys, given the raw `bytes` of their names and values. */
export function countedBytes({ keys, bytes }: { readonly keys: number; readonly bytes: number }): number {
  return bytes + keys * versionOverheadBytes
}

/** Converts a sum of {@link versionBytes} to the sum of `keyValueBytes`. */
export function plainBytes(keys: number, bytes: number): number {
  return Math.max(0, bytes - keys * (versionOverheadBytes - 32))
}

/** The size that an event adds to the current versions: its overhead, and the version that it replaced. */
export function eventBytes(previous: KeyValue | undefined): number {
  return eventOverheadBytes + (previous === undefined ? 0 : versionBytes(previous))
}

/** Also counts the event's new version, which nothing else keeps in memory in a disk-backed store. */
export function wholeEventBytes(event: WatchEvent): number {
  return eventBytes(event.previous) + (event.type === 'put' ? versionBytes(event.kv) : 0)
}
