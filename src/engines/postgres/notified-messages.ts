import type { Batches, Outgoing } from '../polling/server.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import type { Statement } from './postgres-connection.ts'

/** A notification must be under 8,000 bytes. This many bytes fit as base64, together with the header. */
const maxPartBytes = 5_900

/**
 * Sends broadcasts as notifications, of which a long message takes several. A transaction's notifications arrive
 * together and in order, but PostgreSQL merges equal ones. So each begins with its message's number and its own:
 *
 * - `0.0 TWVzc2FnZSAw` is the first part of the first message.
 * - `0.1!IGFuZCBpdHMgZW5k` is its last part.
 */
export function notifyingBatches(place: Place): Batches<Outgoing, unknown, Statement, readonly Row[]> {
  return {
    bytesOf: ({ bytes }) => bytes.length,
    callOf: (messages) => {
      const rows = messages.flatMap(({ bytes, to }, number) => {
        const channel = to === undefined ? place.broadcasts : channelOf(to)
        return partsOf(bytes, number).map((part) => ({ channel, part }))
      })
      return {
        text: 'select pg_notify(channel, part) from unnest($1::text[], $2::text[]) as sent (channel, part)',
        values: [rows.map(({ channel }) => channel), rows.map(({ part }) => part)],
      }
    },
    repliesOf: (_, messages) => messages,
  }
}

/** Addresses are random, so the channel's name needs no schema. A schema would not fit anyway. */
export function channelOf(address: string): string {
  return `althing_to_${address}`
}

function partsOf(message: Uint8Array, number: number): readonly string[] {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.length)
  const count = Math.max(1, Math.ceil(bytes.length / maxPartBytes))
  return Array.from({ length: count }, (_, i) => {
    const part = bytes.toString('base64', i * maxPartBytes, (i + 1) * maxPartBytes)
    return `${number}.${i}${i === count - 1 ? '!' : ' '}${part}`
  })
}

/** Reassembles messages from their parts. */
export class MessageReader {
  readonly #heard: (message: Uint8Array) => void
  #parts: Buffer[] = []

  constructor(heard: (message: Uint8Array) => void) {
    this.#heard = heard
  }

  read(payload: string): void {
    const [, place, end, part = ''] = /^\d+\.(\d+)([ !])(.*)$/s.exec(payload) ?? []
    if (place === undefined) return
    if (place === '0') this.#parts = []
    this.#parts.push(Buffer.from(part, 'base64'))
    if (end !== '!') return
    this.#heard(Buffer.concat(this.#parts))
    this.#parts = []
  }
}
