// Puts the HTTP cache in front of a Fetch API handler. `PageCache` decides; this file converts requests and responses.
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { withoutDeadline } from '../../../core/block/call-scope.ts'
import { fingerprintOf } from './audience.ts'
import type { HttpResponse } from './http-message.ts'
import type { PageCache } from './page-cache.ts'
import type { PageLoad } from './page-load.ts'

/** A Fetch API request handler, such as Hono's `app.fetch`. */
export type FetchHandler<Rest extends readonly unknown[]> = (
  request: Request,
  ...rest: Rest
) => Response | Promise<Response>

const canLoadInBackground = true

export function fetchHandler<Rest extends readonly unknown[]>(
  cache: PageCache,
  handler: FetchHandler<Rest>,
): (request: Request, ...rest: Rest) => Promise<Response> {
  return async (request, ...rest) => {
    // Hono's server for Node.js passes the original request as `incoming`.
    const incoming = (rest[0] as { incoming?: { socket?: unknown } } | undefined)?.incoming
    const certificate = fingerprintOf(incoming?.socket)
    const { method, url } = request
    const incomingRequest = { method, url, headers: headersOf(request.headers), certificate }
    const { reply, load } = await cache.answer(incomingRequest, canLoadInBackground)
    if (reply === undefined)
      return await runHandler(cache, load, () => handler(withValidators(request, load), ...rest))
    if (load !== undefined) {
      // The client gets the stale page, while a copy of its request reloads it.
      const headers = pairsOf({ ...load.request.headers, ...load.changes })
      const reload = new Request(request.url, { headers })
      runHandler(cache, load, () => withoutDeadline(() => handler(reload, ...rest)))
        .then((response) => response.arrayBuffer())
        .catch((error: unknown) => cache.handlerFailed(request.url, error))
    }
    return responseOf(reply)
  }
}

/** Calls the handler, reports its response to `load`, and returns the response for the client. */
async function runHandler(
  cache: PageCache,
  load: PageLoad,
  call: () => Response | Promise<Response>,
): Promise<Response> {
  let response: Response
  try {
    response = await call()
  } catch (error) {
    const reply = load.fail()
    if (reply === undefined) throw error
    cache.handlerFailed(load.request.url, error)
    return responseOf(reply)
  }
  const isHeld = load.answered({ status: response.status, headers: headersOf(response.headers) }) === 'hold'
  if (load.isOver) return response
  if (isHeld) {
    const body = await response.arrayBuffer().catch((error: unknown) => {
      load.fail()
      throw error
    })
    load.write(new Uint8Array(body))
    const reply = load.end()
    return reply === undefined ? response : responseOf(reply)
  }
  if (response.body !== null) return new Response(copiedToLoad(response.body, load), response)
  load.end()
  return response
}

function copiedToLoad(body: ReadableStream<Uint8Array>, load: PageLoad): ReadableStream<Uint8Array> {
  const reader = body.getReader()
  return new ReadableStream<Uint8Array>({
    async pull(controller) {
      try {
        const { done, value } = await reader.read()
        if (value !== undefined) {
          load.write(value)
          controller.enqueue(value)
        }
        if (!done) return
        load.end()
        controller.close()
      } catch (error) {
        load.fail()
        controller.error(error)
      }
    },
    async cancel(reason) {
      load.fail()
      await reader.cancel(reason)
    },
  })
}

/** The client's request, with the conditional headers that validate the stored response. */
function withValidators(request: Request, load: PageLoad): Request {
  const changes = Object.entries(load.changes).filter(
    ([name, value]) => (request.headers.get(name) ?? undefined) !== value,
  )
  if (changes.length === 0) return request
  const headers = new Headers(request.headers)
  for (const [name, value] of changes) {
    if (value === undefined) headers.delete(name)
    else headers.set(name, value)
  }
  return new Request(request, { headers })
}

function headersOf(headers: Headers): HttpHeaders {
  const all: Record<string, string | readonly string[]> = Object.fromEntries(headers)
  const cookies = headers.getSetCookie()
  if (cookies.length > 0) all['set-cookie'] = cookies
  return all
}

function responseOf({ status, headers, body }: HttpResponse): Response {
  const hasBody = body.length > 0 && ![204, 205, 304].includes(status)
  return new Response(hasBody ? new Uint8Array(body) : null, { status, headers: pairsOf(headers) })
}

function pairsOf(headers: HttpHeaders): [string, string][] {
  return Object.entries(headers).flatMap(([name, value]) =>
    value === undefined ? [] : [value].flat().map((each): [string, string] => [name, each]),
  )
}
