// The invariants that the topics simulation checks.
import { textFromBytes } from '../../../core/base/bytes.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import type { GroupKeys, MemberRecord, OffsetRecord, OwnerRecord } from '../topic-keys.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

/** A message as a reader found it. */
export interface FoundMessage {
  readonly id: string
  readonly partition: number
  readonly offset: number
}

/** A message as its producer knows it. */
export interface SentMessage {
  readonly producer: string
  /** Increases with each call of the producer. */
  readonly order: number
  outcome: 'stored' | 'none' | 'unknown'
  place?: { readonly partition: number; readonly offset: number | undefined }
}

/** Acknowledged messages are stored once, rejected ones are not stored, and each producer's are in order. */
export function checkPublished(
  sent: ReadonlyMap<string, SentMessage>,
  found: readonly FoundMessage[],
): InvariantViolation | undefined {
  const byId = new Map(found.map((each) => [each.id, each]))
  const orders = new Map<string, number>()
  return (
    firstViolation('stored-once', found, (each) => {
      if (byId.get(each.id) !== each) return `${each.id} is there twice`
      return (sent.get(each.id)?.outcome ?? 'none') === 'none' ? `${each.id} was refused` : undefined
    }) ??
    firstViolation('records-are-kept', sent, ([id, { outcome, place }]) => {
      const at = byId.get(id)
      const isThere =
        at !== undefined && (place ?? at).partition === at.partition && (place ?? at).offset === at.offset
      return outcome === 'stored' && !isThere ? `${id} is not where it was acknowledged` : undefined
    }) ??
    firstViolation('log-order', found, ({ id, partition }) => {
      const { producer, order } = sent.get(id) as SentMessage
      const before = orders.get(`${producer} ${partition}`) ?? 0
      orders.set(`${producer} ${partition}`, order)
      return order < before ? `${id} comes after a later message of its producer` : undefined
    })
  )
}

/** Each input message has exactly one result, and each partition's results are in its order. */
export function checkOncePerMessage(
  input: readonly FoundMessage[],
  results: readonly FoundMessage[],
): InvariantViolation | undefined {
  const partitions = new Set([...input, ...results].map(({ partition }) => partition))
  return firstViolation('exactly-once', partitions, (partition) => {
    const idsOf = (messages: readonly FoundMessage[]): string[] =>
      messages.filter((each) => each.partition === partition).map(({ id }) => id)
    const wanted = idsOf(input)
    const got = idsOf(results)
    const at = (wanted.length > got.length ? wanted : got).findIndex((_, i) => wanted[i] !== got[i])
    return at < 0
      ? undefined
      : `result ${at} of partition ${partition} is of ${got[at]}, not of ${wanted[at]}`
  })
}

/** The program that owns the partition, according to the keys that `get` reads. */
export function ownerOf(
  keys: GroupKeys,
  partition: number,
  get: (key: string) => KeyValue | undefined,
): string | undefined {
  const owner = get(keys.of('owners', partition))
  const member = owner && get(keys.of('members', recordIn<OwnerRecord>(owner).member))
  return member && recordIn<MemberRecord>(member).program
}

// Checks in the store's log that a group's offsets never go back, and that only a partition's owner commits.
// Each transaction of the group writes its program's name to the key `signatures` + partition.
export function checkCommits(
  log: CommittedLog,
  keys: GroupKeys,
  signatures: string,
): InvariantViolation | undefined {
  const state = new Map<string, KeyValue>()
  const offsets = keys.range('offsets').key
  const events = log.commands.flatMap(({ change }) => change?.events ?? [])
  return firstViolation('one-owner', events, (event) => {
    if (event.type === 'delete') return void state.delete(event.key)
    const { key, value, modRevision } = event.kv
    const before = state.get(key)
    state.set(key, event.kv)
    if (key.startsWith(offsets) && before !== undefined) {
      const [from, to] = [before, event.kv].map((kv) => recordIn<OffsetRecord>(kv).offset) as [number, number]
      if (to < from) return `${key} went back from ${from} to ${to} at revision ${modRevision}`
      if (!state.has(keys.of('owners', key.slice(offsets.length))))
        return `${key} was written without an owner at revision ${modRevision}`
    }
    if (!key.startsWith(signatures)) return undefined
    const owner = ownerOf(keys, Number(key.slice(signatures.length)), (each) => state.get(each))
    const signer = JSON.parse(textFromBytes(value)) as string
    return signer === owner
      ? undefined
      : `${signer} wrote ${key} at revision ${modRevision}, but the owner was ${owner}`
  })
}
