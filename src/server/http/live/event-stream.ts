import type { Context } from 'hono'
import { streamSSE } from 'hono/streaming'
import { maskedValue } from '../../../core/base/masking.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import { every } from '../../../core/contracts/every.ts'
import { currentCaller } from '../access/caller-context.ts'
import type { StoreContext } from '../store-context.ts'

/** Proxies close an idle connection, often after 30 s or a minute. */
const heartbeatMs = 15_000

export interface EventMessage {
  readonly event: string
  /** JSON. */
  readonly data: string
  readonly id?: string
}

/**
 * Responds with server-sent events. It pulls each message once the previous one is written. `ended` fires when the
 * caller disconnects or loses permission. That refusal, or an error of `messages`, becomes the last event, `error`.
 * Throws `overloaded`.
 */
export function eventStream(
  http: Pick<StoreContext, 'streams' | 'world'>,
  context: Context,
  messages: (ended: AbortSignal) => AsyncIterable<EventMessage>,
): Response {
  const freeSlot = http.streams.take()
  const { revoked, hold, isReader } = currentCaller()
  const releaseCaller = hold()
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
      // A revocation also fails the caller's store calls. Its reason says more than their errors do.
      const reason: unknown = revoked.aborted ? revoked.reason : failure
      if (reason !== undefined)
        await stream.writeSSE({ event: 'error', data: JSON.stringify({ error: asAlthingError(reason) }) })
    } finally {
      heartbeats.cancel()
      revoked.removeEventListener('abort', end)
      freeSlot()
      releaseCaller()
    }
  })
}

function masked(message: EventMessage): EventMessage {
  return { ...message, data: JSON.stringify(maskedValue(JSON.parse(message.data))) }
}
