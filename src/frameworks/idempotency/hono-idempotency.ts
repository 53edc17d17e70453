import { readStart } from '../../core/base/read-start.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import { hasEarlyReply, onEarlyReply } from '../early-reply.ts'
import { type HonoContext, webRequestOf } from '../hono/hono-middleware.ts'
import { lateResponseOf } from '../hono/hono-split.ts'
import {
  maxBodyBytes,
  cutAnswer,
  type IdempotencyOptions,
  IdempotentRequests,
} from './idempotent-requests.ts'

export type HonoExchange = Omit<HonoContext, 'res'> & {
  readonly req: { arrayBuffer(): Promise<ArrayBuffer> }
  res: Response
}

/** A body that takes longer than this to read is a stream, and goes out while it is recorded. */
const bufferMs = 5

/**
 * Creates Hono middleware that replays the stored response for a repeated `Idempotency-Key`. Install it after
 * authentication and `bodyLimit`.
 */
export function createHonoIdempotency<Native extends HonoExchange = HonoExchange>(
  options: IdempotencyOptions<Native>,
): (context: HonoExchange, next: () => Promise<void>) => Promise<void> {
  const requests = new IdempotentRequests(options)
  return async (context, next) => {
    const request = webRequestOf(context)
    if (!requests.appliesTo(request)) return await next()
    let handled: Promise<void> | undefined
    // Resolving this lets the response go out before it is stored: a stream, or the 504 of a deadline.
    const releaseResponse = Promise.withResolvers<undefined>()
    const answering = requests.answer({
      ...request,
      native: context as Native,
      body: async () => ({ value: parsed(Buffer.from(await context.req.arrayBuffer())) }),
      isAnswered: () => hasEarlyReply(context),
      handle: async () => {
        // This tells a deadline that the handler's answer is still needed. `lateResponseOf` then returns it.
        onEarlyReply(context, () => {})
        handled = next()
        await handled
        const late = lateResponseOf(context)
        if (late !== undefined) releaseResponse.resolve(undefined)
        const { status, headers, body } = ((await late) ?? context.res).clone()
        const recorded = readFirstBytes(body).then(
          (bytes) => ({ status, headers: Object.fromEntries(headers), body: bytes }),
          () => cutAnswer(status),
        )
        const buffered = await Promise.race([
          recorded,
          settledWithin(options.althing.world, recorded, bufferMs),
        ])
        if (buffered === undefined && late === undefined) {
          context.res = endingAfter(context.res, answering)
          releaseResponse.resolve(undefined)
        }
        return await recorded
      },
    })
    const replacement = await Promise.race([answering, releaseResponse.promise])
    if (replacement === undefined) return await handled
    const { status, headers, body } = replacement
    context.res = new Response(body.length === 0 ? null : new Uint8Array(body), {
      status,
      headers: { ...Object.fromEntries(context.res.headers), ...(headers as Record<string, string>) },
    })
  }
}

/** Holds back only the end, so that a client that has the whole response finds it stored. */
function endingAfter(response: Response, stored: Promise<unknown>): Response {
  const flush = async (): Promise<void> => void (await stored)
  return new Response(response.body?.pipeThrough(new TransformStream({ flush })), response)
}

/** Parses JSON, so that spacing and field order do not make it a different request. Other bodies stay bytes. */
function parsed(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString())
  } catch {
    return bytes
  }
}

async function readFirstBytes(body: ReadableStream<Uint8Array> | null): Promise<Uint8Array> {
  const bytes = await readStart(body?.values({ preventCancel: true }) ?? null, maxBodyBytes + 1)
  // Cancelling a copy settles only when the original has been read.
  body?.cancel().catch(() => {})
  return bytes
}
