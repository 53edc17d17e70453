import type { Route } from '../in-sync/style.ts'

/** What the head tells each copy with each heartbeat. */
export interface Announcement {
  readonly route: Route
  readonly round: number
}

const numberBytes = 8
/** Far more than a group has, with a move under way. */
const maxCopies = 64

/** Big-endian doubles: round, the route's first round, the length of the line, the line, the copies behind it. */
export function encodeRoute({ route: { line, behind, sinceRound }, round }: Announcement): Uint8Array {
  const numbers = [round, sinceRound, line.length, ...line, ...behind]
  const view = new DataView(new ArrayBuffer(numbers.length * numberBytes))
  for (const [i, number] of numbers.entries()) view.setFloat64(i * numberBytes, number)
  return new Uint8Array(view.buffer)
}

/** `undefined` for anything that a head does not send. */
export function decodeRoute(bytes: Uint8Array): Announcement | undefined {
  const length = bytes.byteLength / numberBytes
  if (!Number.isInteger(length) || length > 3 + maxCopies) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const numbers = Array.from({ length }, (_, i) => view.getFloat64(i * numberBytes))
  if (!numbers.every((number) => Number.isSafeInteger(number) && number > 0)) return undefined
  const [round = 0, sinceRound = 0, inLine = 1, ...ids] = numbers
  if (sinceRound > round || inLine > ids.length || new Set(ids).size < ids.length) return undefined
  return { route: { line: ids.slice(0, inLine), behind: ids.slice(inLine), sinceRound }, round }
}
