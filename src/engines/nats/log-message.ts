import { bytes as view, list, record, uint, union, type ValueOf } from '../../core/contracts/binary-format.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { skipFormat } from '../../core/model/codec.ts'

/**
 * The form of a message of the log:
 *
 *     magic (2 bytes) | format (1 byte) | writer (8 bytes) | number | items
 *
 * Every process that opens the store reads all that others have written: a change of the form, or of the form of a command in it, takes a new format, which older
 * programs refuse to pass over. A message with a skip of revisions has that command's format.
 */
const magic = [0xa7, 0x4c] as const
const format = 1
export const writerBytes = 8
/** What a message has beside its items, and an item beside its content; generously. */
export const messageOverheadBytes = 64
export const itemOverheadBytes = 16

const itemFormat = union('kind', {
  /** A command of the store model, as its codec writes it. */
  command: record({ data: view }),
  /** Starts the time of these leases anew. */
  renew: record({ leases: list(uint) }),
  /** The writer, which had read the log up to `through`, has seen the whole time of these leases pass since their last renewal. */
  expire: record({ through: uint, leases: list(uint) }),
  /** Only moves the log on: while there are leases their time is to be seen to pass. */
  tick: record({}),
  /** There is a snapshot of the state after `sequence`. */
  snapshotTaken: record({ sequence: uint }),
})
const itemList = list(itemFormat)
export type LogItem = ValueOf<typeof itemFormat>

export interface WriterMessage {
  /** Hexadecimal: which process, this time that it opened the store. */
  readonly writer: string
  /** Which message of the writer; a repeat has the same. */
  readonly number: number
  readonly items: readonly LogItem[]
}

export function encodeMessage({ writer, number, items }: WriterMessage): Uint8Array {
  const output = new BinaryWriter(messageOverheadBytes + bytesOf(items))
  for (const byte of magic) output.byte(byte)
  output.byte(
    items.some((item) => item.kind === 'command' && item.data[0] === skipFormat) ? skipFormat : format,
  )
  output.raw(Buffer.from(writer, 'hex'))
  output.uint(number)
  itemList.write(output, items)
  return output.finish()
}

/** `undefined` for bytes that are no message of ours. Throws `incompatible-peer` for a later format, and `corrupt` for what is not well formed. */
export function decodeMessage(data: Uint8Array): WriterMessage | undefined {
  if (data[0] !== magic[0] || data[1] !== magic[1]) return undefined
  if (data[2] !== format && data[2] !== skipFormat) {
    throw refusal(
      'incompatible-peer',
      `the NATS stream has a message of format ${String(data[2])}, but this release reads format ${format}: a newer Althing writes to this store, so upgrade this process`,
    )
  }
  const input = new BinaryReader(data.subarray(3), 'a message of the log')
  let writer = ''
  for (let i = 0; i < writerBytes; i++) writer += input.byte().toString(16).padStart(2, '0')
  const number = input.uint()
  const items = itemList.read(input)
  input.end()
  return { writer, number, items }
}

export function bytesOfItem(item: LogItem): number {
  if (item.kind === 'command') return itemOverheadBytes + item.data.byteLength
  return itemOverheadBytes + ('leases' in item ? item.leases.length * 8 : 0)
}

function bytesOf(items: readonly LogItem[]): number {
  let bytes = 0
  for (const item of items) bytes += bytesOfItem(item)
  return bytes
}
