import type { ByteString } from '../base/bytes.ts'
import { AlthingError, refusal } from '../contracts/errors.ts'
import type { KeyRange, LeaseStatus, Operation, WatchEvent } from '../contracts/store.ts'
import { eventKey } from './key-span.ts'
import type { StoreMutation } from './types.ts'

/**
 * Keys that begin with the byte 0x00 belong to the cluster: users, roles, groups and settings. Clients never see them
 * in any group: ranges are cut to begin after them, and naming one is refused. The local engine has none.
 */
export const systemPrefix: ByteString = '\u0000'

export const accessPrefix: ByteString = '\u0000access/'
export const settingsPrefix: ByteString = '\u0000settings/'

/** The first key that is not the cluster's own. */
export const clientKeysStart: ByteString = '\u0001'
export const systemKeys = { key: systemPrefix, end: clientKeysStart } as const

export function isSystemKey(key: ByteString): boolean {
  return key.charCodeAt(0) === 0
}

/** Whether a change touches system keys: its events are ordered by key, and system keys come first. */
export function touchesSystemKeys(events: readonly WatchEvent[]): boolean {
  const first = events[0]
  return first !== undefined && isSystemKey(eventKey(first))
}

export function assertClientKey(key: ByteString): void {
  if (isSystemKey(key)) throw systemKeyRefused()
}

/** Cuts a range to the part that clients may see. Throws `permission-denied` if it covers only system keys. */
export function clientRange<Range extends KeyRange>(range: Range): Range {
  const { key, end } = range
  if (key >= clientKeysStart) return range
  if (end === undefined) {
    assertClientKey(key)
    return range
  }
  // An empty range reveals nothing.
  if (end !== null && end <= key) return range
  if (end === null || end > clientKeysStart) return { ...range, key: clientKeysStart }
  throw systemKeyRefused()
}

/** Applies {@link clientRange} to a transaction. Returns the same object if nothing is cut. */
export function clientMutation<Mutation extends StoreMutation>(mutation: Mutation): Mutation {
  if (mutation.type !== 'txn') return mutation
  for (const { key } of mutation.compare) assertClientKey(key)
  const then = clientOperations(mutation.then)
  const otherwise = clientOperations(mutation.else)
  if (then === mutation.then && otherwise === mutation.else) return mutation
  return { ...mutation, then, else: otherwise }
}

/** Removes the system keys from the leases' lists. */
export function clientLeases(leases: readonly LeaseStatus[]): readonly LeaseStatus[] {
  if (!leases.some(({ keys }) => keys.some(isSystemKey))) return leases
  return leases.map((lease) => ({ ...lease, keys: lease.keys.filter((key) => !isSystemKey(key)) }))
}

function clientOperations(operations: readonly Operation[]): readonly Operation[] {
  const visible = operations.map((operation): Operation => {
    if (operation.op !== 'put') return clientRange(operation)
    assertClientKey(operation.key)
    return operation
  })
  return visible.every((operation, i) => operation === operations[i]) ? operations : visible
}

function systemKeyRefused(): AlthingError {
  return refusal('permission-denied', 'keys that begin with the byte 0x00 are reserved for the cluster')
}
