// A call with more keys than a transaction takes commits a redo log, together with its state and its receipt.
// The log is then applied in steps. Each step moves the log's cursor, so the next owner can apply the rest.
//
//     data/PARTITION/ID redo       the cursor: how many changes have been applied
//     data/PARTITION/ID redo N     the changes, split into as many values as they need
//     data/PARTITION/ID version    `redoVersion`, until the last step
//     mail/PARTITION/ORDER         a tell that wakes the actor at the next owner
import { type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { BinaryReader, BinaryWriter, readFlag, writeFlag } from '../../../core/contracts/binary.ts'
import { type MailRecord, sortable } from '../actor-keys.ts'
import { builtIn } from '../actor-parts.ts'
import type { Cell } from './cell.ts'
import { decode, type Draft, type TurnRules } from './draft.ts'
import { roomOf, without, Write } from './write.ts'

/** Above any real version, so that a host of 0.3 refuses to load an actor whose log is half applied. */
export const redoVersion = 1e99

/** Without a value it deletes the key. */
interface Change {
  readonly key: string
  readonly value: Uint8Array | undefined
}

/** Splits a large write into its commit and the steps that follow. `mailKey` is the tell that the write consumes. */
export function withRedoLog(
  write: Write,
  rules: TurnRules,
  mailKey: string | undefined,
): [Write, ...Write[]] {
  const { cell } = write
  const { keys, version } = rules.kind
  const { log, stamp } = spansOf(cell, rules)
  const commit = new Write(cell)
  const changes: Change[] = []
  // A store may refuse to delete a large range, which must not happen after the commit.
  for (const span of without(without(write.spans ?? [], log), stamp)) commit.clear(span)
  // In key order, the tells to each actor keep their order.
  for (const key of [...write.values.keys()].sort()) {
    const value = write.values.get(key)
    if (key === mailKey || !key.startsWith(keys.root)) commit.put(key, value)
    else if (key !== stamp.key) changes.push({ key, value })
  }
  const isStamped = version > 1 && !write.clears(stamp.key)
  changes.push({ key: stamp.key, value: isStamped ? jsonBytes(version) : undefined })
  const bytes = encodeChanges(changes)
  const { valueBytesMax } = rules.limits
  for (let at = 0; at < bytes.length; at += valueBytesMax)
    commit.put(log.key + sortable(at), bytes.subarray(at, at + valueBytesMax))
  const order = rules.nextOrder(cell)
  const reminder: MailRecord = { id: cell.id, method: builtIn.redo, from: order }
  commit.put(keys.of('mail', cell.partition.index, order), jsonBytes(reminder))
  commit.put(log.key, jsonBytes(0))
  commit.put(stamp.key, jsonBytes(redoVersion))
  commit.copyReceipts(write)
  const writes: [Write, ...Write[]] = [commit, ...stepsOf(cell, rules, changes, 0)]
  for (const each of writes) each.redoCommit = commit
  return writes
}

/** Reads the log that an earlier activation has left. */
export async function remainingSteps(draft: Draft): Promise<Write[]> {
  const { cell, rules } = draft
  const [cursor = jsonBytes(0), ...parts] = (await draft.read(spansOf(cell, rules).log)).map((kv) => kv.value)
  return stepsOf(cell, rules, decodeChanges(Buffer.concat(parts)), decode(cursor))
}

function spansOf({ id, partition }: Cell, { kind }: TurnRules): Record<'log' | 'stamp', KeySpan> {
  return {
    log: prefixRange(kind.keys.data(partition.index, id, 'redo\t')),
    stamp: prefixRange(kind.keys.data(partition.index, id, 'version')),
  }
}

function stepsOf(cell: Cell, rules: TurnRules, changes: readonly Change[], applied: number): Write[] {
  const { log } = spansOf(cell, rules)
  const room = roomOf(rules.limits)
  let step = new Write(cell)
  const steps = [step]
  for (let at = applied; at < changes.length; at++) {
    const { key, value } = changes[at] as Change
    const isFull =
      step.operations + 1 >= room.operations || step.bytes + (value?.length ?? 0) > room.bytes / 2
    if (isFull) {
      step.put(log.key, jsonBytes(at))
      step = new Write(cell)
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
