import type { Context } from 'hono'
import { streamSSE } from 'hono/streaming'
import { maskedValue } from '../../../core/base/masking.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import { every } from '../../../core/contracts/every.ts'
import { currentCaller } from '../access/caller-context.ts'
import type { StoreContext } from '../store-context.ts'

/** Proxies close a connection that is silent for long, often after 30 s or a minute. */
const heartbeatMs = 15_000

/** One event of a stream. */
export interface EventMessage {
  readonly event: string
  /** JSON. */
  readonly data: string
  readonly id?: string
}

/**
 * Answers with server-sent events, as they come from `messages`, the next of which is asked for when the last has been written. The signal fires when the caller has gone, or may
 * see them no more: what it was refused for is then the last event, `error`, as is what `messages` throws. Throws `overloaded`.
 */
export function eventStream(
  http: Pick<StoreContext, 'streams' | 'world'>,
  context: Context,
  messages: (ended: AbortSignal) => AsyncIterable<EventMessage>,
): Response {
  const free = http.streams.take()
  const { revoked, hold, isReader } = currentCaller()
  const letGo = hold()
  return streamSSE(context, async (stream) => {
    const ended = new AbortController()
    const end = (): void => ended.abort()
    stream.onAbort(end)
    revoked.addEventListener('abort', end, { once: true })
    if (revoked.aborted) end()
    const beat = (): void => void stream.write(': heartbeat\n\n').catch(() => {})
    const heartbeats = every(http.world.timers, heartbeatMs, beat)
    try {
      let failure: unknown
      try {
        for await (const message of messages(ended.signal))
          await stream.writeSSE(isReader ? masked(message) : message)
      } catch (error) {
        failure = error
      }
      // The caller's own requests end too then; that they were cut off says less than why.
      const reason: unknown = revoked.aborted ? revoked.reason : failure
      if (reason !== undefined)
        await stream.writeSSE({ event: 'error', data: JSON.stringify({ error: asAlthingError(reason) }) })
    } finally {
      heartbeats.cancel()
      revoked.removeEventListener('abort', end)
      free()
      letGo()
    }
  })
}

function masked(message: EventMessage): EventMessage {
  return { ...message, data: JSON.stringify(maskedValue(JSON.parse(message.data))) }
}
