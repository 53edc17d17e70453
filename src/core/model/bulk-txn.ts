// A bulk transaction exceeds the limits for clients. Only a leader builds one, from the effects of a block's model.
import { BinaryReader, BinaryWriter, readList, type ValuesAre, writeList } from '../contracts/binary.ts'
import { tooLarge } from '../contracts/errors.ts'
import { type Compare, type Operation, storeLimits } from '../contracts/store.ts'
import {
  bytesExpected,
  decodeClientCommand,
  newestFormat,
  readCompare,
  readOperation,
  writeCompare,
  writeOperation,
} from './codec.ts'
import type { StoreCommand } from './types.ts'
import { refuseNewerFormat } from '../contracts/newer-format.ts'

export const bulkLimits = { txnOperationsMax: 128 * 1024, txnBytesMax: 8 * 1024 * 1024 } as const

const bulkFormat = 3

function bulkTxn(compare: readonly Compare[], then: readonly Operation[]): StoreCommand {
  return { session: 0, sequence: 0, acknowledged: 0, type: 'txn', compare, then, else: [], isBulk: true }
}

/** Throws `too-large`. Replicas check nothing, so the lists must be well formed and write no key twice. */
export function encodeBulkTxn(compare: readonly Compare[], then: readonly Operation[]): Uint8Array {
  const { keyBytesMax, valueBytesMax } = storeLimits
  for (const each of then) {
    if (each.key.length > keyBytesMax) throw tooLarge('a key', each.key.length, keyBytesMax)
    if (each.op === 'put' && each.value.length > valueBytesMax)
      throw tooLarge('a value', each.value.length, valueBytesMax)
  }
  const writer = new BinaryWriter(bytesExpected(bulkTxn(compare, then)))
  writer.byte(bulkFormat)
  writeList(writer, compare, writeCompare)
  writeList(writer, then, writeOperation)
  if (writer.length > bulkLimits.txnBytesMax)
    throw tooLarge('the transaction', writer.length, bulkLimits.txnBytesMax)
  return writer.finish()
}

/** Like `decodeClientCommand`, but also accepts bulk transactions, since the bytes come from a trusted leader. */
export function decodeLoggedCommand(bytes: Uint8Array, values: ValuesAre = 'copies'): StoreCommand {
  refuseNewerFormat('a command in the log', bytes[0], newestFormat)
  if (bytes[0] !== bulkFormat) return decodeClientCommand(bytes, values)
  const reader = new BinaryReader(bytes, 'a bulk transaction', values)
  reader.byte()
  const command = bulkTxn(readList(reader, readCompare), readList(reader, readOperation))
  reader.end()
  return command
}
