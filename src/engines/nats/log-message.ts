import { bytes as view, list, record, uint, union, type ValueOf } from '../../core/contracts/binary-format.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { skipFormat } from '../../core/model/codec.ts'

/**
 * Encodes a message of a NATS store's log: `magic (2 bytes) | format (1 byte) | writer (8 bytes) | number | items`.
 * Every process reads all messages, so any change, also to a command, needs a new format, which older releases
 * refuse. A message that skips revisions has that command's format.
 */
const magic = [0xa7, 0x4c] as const
const format = 1
export const writerBytes = 8
/** Generous bounds on the overhead of a message and of an item. */
export const messageOverheadBytes = 64
export const itemOverheadBytes = 16

const itemFormat = union('kind', {
  /** A command of the store model, in its own encoding. */
  command: record({ data: view }),
  /** Restarts the TTLs of these leases. */
  renew: record({ leases: list(uint) }),
  /** Proposes to end these leases. The writer had read up to `through`, and saw their whole TTL pass. */
  expire: record({ through: uint, leases: list(uint) }),
  /** Only advances the log's clock, so that leases can expire. */
  tick: record({}),
  /** Announces a snapshot of the state after `sequence`. */
  snapshotTaken: record({ sequence: uint }),
})
const itemList = list(itemFormat)
export type LogItem = ValueOf<typeof itemFormat>

export interface WriterMessage {
  /** A random id in hexadecimal, which a process draws each time that it opens the store. */
  readonly writer: string
  /** The writer's own number for the message. A repeat has the same one. */
  readonly number: number
  readonly items: readonly LogItem[]
}

export function encodeMessage({ writer, number, items }: WriterMessage): Uint8Array {
  const output = new BinaryWriter(
    messageOverheadBytes + items.reduce((sum, item) => sum + bytesOfItem(item), 0),
  )
  for (const byte of magic) output.byte(byte)
  output.byte(
    items.some((item) => item.kind === 'command' && item.data[0] === skipFormat) ? skipFormat : format,
  )
  output.raw(Buffer.from(writer, 'hex'))
  output.uint(number)
  itemList.write(output, items)
  return output.finish()
}

/** Returns `undefined` for a foreign message. Throws `incompatible-peer` for a later format, or `corrupt`. */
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
