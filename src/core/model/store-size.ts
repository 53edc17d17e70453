import type { KeyValue, WatchEvent } from '../contracts/store.ts'

/**
 * What the parts of a store count against its quota. A version is held while it is current, and as long as the history has the event that replaced it:
 *
 *     size = sum over the versions held of (key + value + 320)
 *          + 160 for each event of the history
 *          + 200 for each lease
 *
 * The constants are about what such an object takes in memory beside its bytes, measured with `npm run bench -- memory`. Sessions have bounds of their own
 * (`StoreModelLimits`) and do not count. The size follows from the state, so it is the same on all replicas that have applied the same entries.
 */
const versionOverheadBytes = 320
const eventOverheadBytes = 160
export const leaseBytes = 200

export function versionBytes(kv: Pick<KeyValue, 'key' | 'value'>): number {
  return kv.key.length + kv.value.length + versionOverheadBytes
}

/** Of many keys, given the `bytes` of their keys and values. */
export function countedBytes({ keys, bytes }: { readonly keys: number; readonly bytes: number }): number {
  return bytes + keys * versionOverheadBytes
}

/** The sum of `keyValueBytes`, given that of {@link versionBytes}. */
export function plainBytes(keys: number, bytes: number): number {
  return Math.max(0, bytes - keys * (versionOverheadBytes - 32))
}

/** What an event holds on to beyond the current versions: its own place, and the version that it replaced. */
export function eventBytes(previous: KeyValue | undefined): number {
  return eventOverheadBytes + (previous === undefined ? 0 : versionBytes(previous))
}

/** With its new version, which in a store on disk nothing else keeps in memory. */
export function wholeEventBytes(event: WatchEvent): number {
  return eventBytes(event.previous) + (event.type === 'put' ? versionBytes(event.kv) : 0)
}
