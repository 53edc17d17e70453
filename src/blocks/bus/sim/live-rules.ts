// The invariants that the simulation of live streams checks.
import { recordIn } from '../../../core/block/key-operations.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'
import { liveHeadsPrefix } from '../bus-keys.ts'
import type { Head } from '../live/live-records.ts'
import type { LiveEvent } from '../live/live-types.ts'

export interface NumberedChunk {
  readonly token: number
  readonly index: number
  readonly count: number
  readonly padding: string
}

/** A follower shows a prefix of one attempt's chunks, and all of them at the end. Returns the problem, if any. */
export function problemOfEvent(
  shown: readonly NumberedChunk[],
  event: LiveEvent<NumberedChunk>,
): string | undefined {
  const [first] = shown
  if (event.type === 'end' && event.error === undefined && shown.length !== first?.count)
    return `the stream ended after ${shown.length} of ${first?.count} chunks`
  if (event.type !== 'chunk') return undefined
  const { token, index } = event.data
  if (token !== (first?.token ?? token)) return `attempt ${token} followed ${first?.token} without a reset`
  return index === shown.length ? undefined : `chunk ${index} arrived at position ${shown.length}`
}

/** No attempt writes after a newer one has started, and none is refused as stale unless a newer one has. */
export function checkWriters(
  log: CommittedLog,
  refused: readonly { readonly name: string; readonly token: number }[],
): InvariantViolation | undefined {
  const current = new Map<string, number>()
  const highest = new Map<string, number>()
  const events = log.commands.flatMap(({ change }) => change?.events ?? [])
  const staleWrite = firstViolation('live-rules', events, (event) => {
    if (event.type === 'delete') current.delete(event.key)
    if (event.type === 'delete' || !event.kv.key.startsWith(liveHeadsPrefix)) return undefined
    const { key } = event.kv
    const { token } = recordIn<Head>(event.kv)
    if (token < (current.get(key) ?? 0))
      return `a replaced producer with fencing token ${token} wrote ${key} after the newer producer with token ${current.get(key)}`
    // A stream that expired and started again may have refused any attempt.
    const hasExpired = highest.has(key) && !current.has(key)
    highest.set(key, hasExpired ? Infinity : Math.max(token, highest.get(key) ?? 0))
    current.set(key, token)
    return undefined
  })
  if (staleWrite !== undefined) return staleWrite
  return firstViolation('live-rules', refused, ({ name, token }) => {
    if (token < (highest.get(liveHeadsPrefix + name) ?? 0)) return undefined
    return `a write to the live stream ${name} was refused, although its fencing token ${token} is the newest`
  })
}
