import type { Socket } from 'node:net'
import type { World } from '../../../../contracts/world.ts'

/*
 * etcd's Go client 3.4 makes a connection for each call of Maintenance, and sends the whole endpoint as `:authority`: `http://host:2379`. Go's servers
 * accept that. Node's HTTP/2 resets the stream, and has no option against it, so `etcdctl endpoint status` would fail. Therefore the first request of a
 * connection is read here, and the characters that may not be there are replaced. After that the socket belongs to HTTP/2 alone.
 *
 * The client sends nothing until it has the server's SETTINGS. It gets an empty one, whose acknowledgement HTTP/2 must not see.
 */

const prefaceBytes = 24
const frameHeadBytes = 9
const frameTypes = { headers: 1, settings: 4, windowUpdate: 8 } as const
const emptySettings = Buffer.from([0, 0, 0, frameTypes.settings, 0, 0, 0, 0, 0])
const settingsAck = Buffer.from([0, 0, 0, frameTypes.settings, 1, 0, 0, 0, 0])
const paddedOrPriority = 0x28
/** Twice what flow control lets a client send at first. */
const heldBytesMax = 128 * 1024
/** A client that makes no call so soon is none of those. */
const firstCallWithinMs = 1_000

/** Calls `ready` with the opening bytes of an HTTP/2 client put back. The caller bounds how long that may take. */
export function mendAuthority(world: Pick<World, 'timers'>, socket: Socket, ready: () => void): void {
  let held = Buffer.alloc(0)
  let isGreeted = false
  let isIdle = false
  const finish = (bytes: Buffer): void => {
    timer.cancel()
    socket.off('readable', look)
    socket.unshift(bytes)
    ready()
  }
  const look = (): void => {
    for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) held = Buffer.concat([held, chunk])
    if (socket.destroyed || held.length < prefaceBytes + frameHeadBytes) return
    if (!isGreeted) {
      // Go's clients set nothing.
      if (!emptySettings.equals(held.subarray(prefaceBytes, prefaceBytes + frameHeadBytes)))
        return finish(held)
      isGreeted = true
      socket.write(emptySettings)
    }
    const opening = mendedOpening(held, isIdle)
    if (opening !== undefined) finish(opening)
    else if (held.length > heldBytesMax) socket.destroy()
  }
  const timer = world.timers.after(firstCallWithinMs, () => {
    isIdle = true
    look()
  })
  socket.once('close', () => timer.cancel())
  socket.on('readable', look)
  look()
}

/** Without the acknowledgement, and with the first request mended. `undefined`: more must come first. */
export function mendedOpening(held: Buffer, isIdle: boolean): Buffer | undefined {
  const parts = [held.subarray(0, prefaceBytes)]
  let [at, isAcknowledged, hasSpoken] = [prefaceBytes, false, false]
  while (at + frameHeadBytes <= held.length) {
    const end = at + frameHeadBytes + held.readUIntBE(at, 3)
    if (end > held.length) break
    const frame = held.subarray(at, end)
    const type = frame[3]
    if (!isAcknowledged && frame.equals(settingsAck)) isAcknowledged = true
    else parts.push(type === frameTypes.headers && !hasSpoken ? mendedHeaders(frame) : frame)
    hasSpoken ||= type !== frameTypes.settings && type !== frameTypes.windowUpdate
    at = end
  }
  return isAcknowledged && (hasSpoken || isIdle) ? Buffer.concat([...parts, held.subarray(at)]) : undefined
}

/** In HPACK (RFC 7541, section 6): the bit of a field from a table, and the bits of one that goes into the table. The name `:authority` has the index 1. */
const indexed = 0x80
const literal = 0x40
const authority = literal | 1
/** A longer text has a length of several bytes, and is left alone. */
const textBytesMax = 126

/** The value keeps its length, so the client's table of fields and ours stay alike. */
function mendedHeaders(frame: Buffer): Buffer {
  if (((frame[4] ?? 0) & paddedOrPriority) !== 0) return frame
  for (let at = frameHeadBytes; at + 1 < frame.length; ) {
    const [field, head] = [frame.readUInt8(at), frame.readUInt8(at + 1)]
    if (field >= indexed) {
      at++
      continue
    }
    const end = at + 2 + (head & 0x7f)
    if (field <= literal || (head & 0x7f) > textBytesMax || end > frame.length) break
    if (field === authority) {
      const bytes = frame.subarray(at + 2, end)
      const text = head >= 0x80 ? fromHuffman(bytes) : bytes.toString('latin1')
      if (text === undefined || !text.includes('/') || text.length > textBytesMax) break
      const value = Buffer.from(text.replaceAll('/', '-'), 'latin1')
      const mended = Buffer.concat([
        frame.subarray(0, at + 1),
        Buffer.of(value.length),
        value,
        frame.subarray(end),
      ])
      mended.writeUIntBE(mended.length - frameHeadBytes, 0, 3)
      return mended
    }
    at = end
  }
  return frame
}

/** The characters of HPACK's Huffman code (RFC 7541, appendix B) by the length of their codes, as far as URLs need them. The codes count upwards. */
const charactersByBits: Readonly<Record<number, string>> = {
  5: '012aceiost',
  6: ' %-./3456789=A_bdfghlmnpru',
  7: ':BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz',
  8: '&*,;XZ',
  10: '!"()?',
  11: "'+|",
  12: '#>',
  13: '\0$@[]~',
}
const bitsMax = 13

function fromHuffman(bytes: Buffer): string | undefined {
  let [text, bits, offset] = ['', 0, 0]
  for (let at = 0; at < 8 * bytes.length; at++) {
    // `offset` counts from the first code of this length.
    offset = 2 * offset + ((bytes.readUInt8(at >> 3) >> (7 - (at & 7))) & 1)
    const characters = charactersByBits[++bits] ?? ''
    if (offset < characters.length) [text, bits, offset] = [text + characters[offset], 0, 0]
    else if (bits === bitsMax) return undefined
    else offset -= characters.length
  }
  return text
}
