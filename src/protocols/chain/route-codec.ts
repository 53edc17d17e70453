import type { Route } from '../in-sync/style.ts'

/** The message that the head of a chain sends to each replica with every heartbeat. */
export interface Announcement {
  readonly route: Route
  readonly round: number
}

const numberBytes = 8
/** Far more replicas than a group has, even during a move. */
const maxCopies = 64

/** Writes big-endian doubles: round, `sinceRound`, the chain's length, its nodes, then the lagging nodes. */
export function encodeRoute({ route: { line, behind, sinceRound }, round }: Announcement): Uint8Array {
  const numbers = [round, sinceRound, line.length, ...line, ...behind]
  const view = new DataView(new ArrayBuffer(numbers.length * numberBytes))
  for (const [i, number] of numbers.entries()) view.setFloat64(i * numberBytes, number)
  return new Uint8Array(view.buffer)
}

/** Returns `undefined` unless the bytes are a valid announcement. */
export function decodeRoute(bytes: Uint8Array): Announcement | undefined {
  const length = bytes.byteLength / numberBytes
  // Three numbers precede the nodes.
  if (!Number.isInteger(length) || length > 3 + maxCopies) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const numbers = Array.from({ length }, (_, i) => view.getFloat64(i * numberBytes))
  if (!numbers.every((number) => Number.isSafeInteger(number) && number > 0)) return undefined
  const [round = 0, sinceRound = 0, chainLength = 1, ...ids] = numbers
  if (sinceRound > round || chainLength > ids.length || new Set(ids).size < ids.length) return undefined
  return { route: { line: ids.slice(0, chainLength), behind: ids.slice(chainLength), sinceRound }, round }
}
