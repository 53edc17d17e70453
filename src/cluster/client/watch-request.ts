import { byteStringFromBytes, bytesFromByteString } from '../../core/base/bytes.ts'
import type { WatchRequest } from '../../core/contracts/store.ts'
import { isWhole, malformed } from './protocol.ts'

/**
 * Encodes a watch request as `[key, end, fromRevision, previous, progressMs]`. Keys are bytes, and absent numbers 0.
 * `end` is `null` for a single key, and `true` for the end of the key space.
 */
export function encodeWatchRequest(request: WatchRequest): unknown {
  const { key, end, fromRevision = 0, previous = false, progressMs = 0 } = request
  return [bytesFromByteString(key), encodeEnd(end), fromRevision, previous, progressMs]
}

function encodeEnd(end: WatchRequest['end']): Uint8Array | true | null {
  if (end === undefined) return null
  return end === null ? true : bytesFromByteString(end)
}

/** The inverse of {@link encodeWatchRequest}. Throws `corrupt`. */
export function decodeWatchRequest(wire: unknown): WatchRequest {
  if (!Array.isArray(wire)) throw malformed('watch request')
  const [key, end, fromRevision, previous, progressMs] = wire as unknown[]
  const isValid =
    key instanceof Uint8Array &&
    (end === null || end === true || end instanceof Uint8Array) &&
    isWhole(fromRevision) &&
    typeof previous === 'boolean' &&
    isWhole(progressMs)
  if (!isValid) throw malformed('watch request')
  return {
    key: byteStringFromBytes(key),
    ...(end === null ? {} : { end: end === true ? null : byteStringFromBytes(end as Uint8Array) }),
    ...(fromRevision === 0 ? {} : { fromRevision: fromRevision as number }),
    previous,
    ...(progressMs === 0 ? {} : { progressMs: progressMs as number }),
  }
}
