// The responses that a page reads: an answer's stream, and the news of its chat.
import type { UIMessage } from 'ai'
import { ownEncoder } from '../../blocks/bus/live/live-extensions.ts'
import type { LiveResponseOptions } from '../../blocks/bus/live/live-types.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { bytesFromText } from '../../core/base/bytes.ts'
import { ChatEncoder, isTransient } from './chat-encoder.ts'
import { cursorOf } from './chat-history.ts'
import type { ChatParts } from './chat-parts.ts'
import type { Posted } from './chat-posts.ts'
import { turnHeader } from './conversation.ts'
import { currentOf, hasLateAnswer } from './turn-list.ts'

/** A page that reconnects gets the rest of an answer that ended less than this long ago, or of any late one. */
const resumeAfterEndMs = 60_000
/** Proxies commonly close a connection after 30 or 60 idle seconds. */
const longPollMs = 25_000
/** The last header tells `shutdown` not to wait for this response. */
const newsHeaders = {
  'content-type': 'application/json',
  'cache-control': 'no-store',
  'x-althing-resumable': '1',
}

export function answerResponse(
  { records, options }: ChatParts,
  request: Request,
  { id, after }: Posted,
  messages: readonly UIMessage[],
  resumed?: { readonly skipped: number },
): Response {
  const encoder = new ChatEncoder(id, messages, resumed)
  encoder.failedAt = after
  encoder.expectsDraft = resumed === undefined && options.worker !== false
  return records.output(id).response(request, { [ownEncoder]: encoder } as LiveResponseOptions)
}

/** Answers a page that has reloaded: it streams the current turn from its start, or sends 204 if there is none. */
export async function resumedResponse(parts: ChatParts, request: Request, key: string): Promise<Response> {
  const { althing, state, records, order } = parts
  const turn = currentOf((await state.read(key)).list)
  const isMeant = turn !== undefined && turn.id === (request.headers.get(turnHeader) ?? turn.id)
  const status = isMeant ? await order.statusOf(turn.id) : undefined
  const sinceEndMs = status?.endMs === undefined ? 0 : althing.world.clock.wallMs() - status.endMs
  if (!isMeant || status === undefined || (sinceEndMs >= resumeAfterEndMs && !hasLateAnswer(turn)))
    return new Response(null, { status: 204 })
  const messages = turn.continues ? ((await records.request(turn.id))?.messages ?? []) : []
  const { chunks = [] } = (await records.output(turn.id).read()) ?? {}
  // Earlier transient parts are not sent, except a final `data-retry`: the page must learn of a pending retry.
  const isRetrying = chunks.at(-1)?.type === 'data-retry'
  const skipped = chunks.filter(isTransient).length - (isRetrying ? 1 : 0)
  return answerResponse(parts, request, { id: turn.id }, messages, { skipped })
}

/** A long poll. Its body comes once the chat has changed since the cursor `after`, and is `null` if it has not. */
export function newsResponse(
  { state, history }: ChatParts,
  request: Request,
  key: string,
  after: string,
): Response {
  const cancelled = new AbortController()
  const pull = async (body: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    // JSON may begin with a space, which sends the headers on their way.
    body.enqueue(bytesFromText(' '))
    const list = await withAnySignal([cancelled.signal, request.signal], (signal) =>
      state.until(key, (turns) => cursorOf(turns) !== after, longPollMs, signal),
    )
    body.enqueue(bytesFromText(JSON.stringify(cursorOf(list) === after ? null : await history.news(list))))
    body.close()
  }
  const body = new ReadableStream({ pull, cancel: () => cancelled.abort() }, { highWaterMark: 0 })
  return new Response(body, { headers: newsHeaders })
}
