// An actor call that writes more keys than fit in a transaction commits a redo log, with its state and its receipt.
// The log is then applied in steps. Each step moves the log's cursor, so the next owner can apply the rest.
//
//     data/PARTITION/ID redo       the cursor: how many changes have been applied
//     data/PARTITION/ID redo N     the changes, split into as many values as they need
//     data/PARTITION/ID version    `redoVersion`, until the last step
//     mail/PARTITION/ORDER         a tell that wakes the actor at the next owner
import { type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { BinaryReader, BinaryWriter, readFlag, writeFlag } from '../../../core/contracts/binary.ts'
import type { Activation } from '../activation/activation.ts'
import { type MailRecord, sortable } from '../actor-keys.ts'
import { builtIn } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import { decode, type Draft } from '../methods/draft.ts'
import { roomOf, without, Write } from './write.ts'

/** Marks an actor whose log is half applied. It is above any real version. */
export const redoVersion = 1e99

/** A put, or a delete if `value` is `undefined`. */
interface Change {
  readonly key: string
  readonly value: Uint8Array | undefined
}

/** Splits a large write into its commit and the steps that follow. `mailKey` is the tell that the write deletes. */
export function withRedoLog(write: Write, silo: Silo, mailKey: string | undefined): [Write, ...Write[]] {
  const { actor } = write
  const { keys, version } = silo.kind
  const { log, stamp: versionSpan } = spansOf(actor, silo)
  const commit = new Write(actor)
  const changes: Change[] = []
  // A store may refuse to delete a large range, which must not happen after the commit.
  for (const span of without(without(write.spans ?? [], log), versionSpan)) commit.clear(span)
  // In key order, the tells to each actor keep their order.
  for (const key of [...write.values.keys()].sort()) {
    const value = write.values.get(key)
    if (key === mailKey || !key.startsWith(keys.root)) commit.put(key, value)
    else if (key !== versionSpan.key) changes.push({ key, value })
  }
  const isStamped = version > 1 && !write.clears(versionSpan.key)
  changes.push({ key: versionSpan.key, value: isStamped ? jsonBytes(version) : undefined })
  const bytes = encodeChanges(changes)
  const { valueBytesMax } = silo.limits
  for (let at = 0; at < bytes.length; at += valueBytesMax)
    commit.put(log.key + sortable(at), bytes.subarray(at, at + valueBytesMax))
  const order = silo.nextOrder(actor)
  const reminder: MailRecord = { id: actor.id, method: builtIn.redo, from: order }
  commit.put(keys.of('mail', actor.partition.index, order), jsonBytes(reminder))
  commit.put(log.key, jsonBytes(0))
  commit.put(versionSpan.key, jsonBytes(redoVersion))
  commit.copyReceipts(write)
  commit.parts = write.parts
  const writes: [Write, ...Write[]] = [commit, ...stepsOf(actor, silo, changes, 0)]
  for (const each of writes) each.redoCommit = commit
  return writes
}

/** Reads the log that an earlier activation has left, and returns the steps that are not applied yet. */
export async function remainingSteps(draft: Draft): Promise<Write[]> {
  const { actor, silo } = draft
  const [cursor = jsonBytes(0), ...parts] = (await draft.read(spansOf(actor, silo).log)).map((kv) => kv.value)
  return stepsOf(actor, silo, decodeChanges(Buffer.concat(parts)), decode(cursor))
}

function spansOf({ id, partition }: Activation, { kind }: Silo): Record<'log' | 'stamp', KeySpan> {
  return {
    log: prefixRange(kind.keys.data(partition.index, id, 'redo\t')),
    stamp: prefixRange(kind.keys.data(partition.index, id, 'version')),
  }
}

function stepsOf(actor: Activation, silo: Silo, changes: readonly Change[], applied: number): Write[] {
  const { log } = spansOf(actor, silo)
  const room = roomOf(silo.limits)
  let step = new Write(actor)
  const steps = [step]
  for (let at = applied; at < changes.length; at++) {
    const { key, value } = changes[at] as Change
    const isFull =
      step.operations + 1 >= room.operations || step.bytes + (value?.length ?? 0) > room.bytes / 2
    if (isFull) {
      step.put(log.key, jsonBytes(at))
      step = new Write(actor)
      steps.push(step)
    }
    step.put(key, value)
  }
  step.clear(log)
  return steps
}

/** Each key omits the prefix that it shares with the one before. */
function encodeChanges(changes: readonly Change[]): Uint8Array {
  const writer = new BinaryWriter()
  let previous = ''
  writer.uint(changes.length)
  for (const { key, value } of changes) {
    let shared = 0
    while (shared < key.length && key[shared] === previous[shared]) shared++
    writer.uint(shared)
    writer.byteString(key.slice(shared))
    writeFlag(writer, value !== undefined)
    if (value !== undefined) writer.bytes(value)
    previous = key
  }
  return writer.copy()
}

function decodeChanges(bytes: Uint8Array): Change[] {
  const reader = new BinaryReader(bytes, "an actor's redo log")
  let key = ''
  return Array.from({ length: reader.count() }, () => {
    key = key.slice(0, reader.uint()) + reader.byteString()
    return { key, value: readFlag(reader) ? reader.value() : undefined }
  })
}
