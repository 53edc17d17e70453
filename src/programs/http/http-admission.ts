import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import { type Pass, RequestGate } from '../../core/admission/request-gate.ts'
import type { World } from '../../core/contracts/world.ts'
import { takingAddressTokens } from '../../server/http/access/console-token.ts'
import { Refusals } from './refusals.ts'
import type { Route } from '../../server/http/route.ts'

export const apiListenerLimits = {
  // An escaped key of 4 KiB takes 12 KiB. The app bounds the time of a body by its route.
  server: { maxHeaderSize: 32 * 1_024, headersTimeout: 10_000, requestTimeout: 0 },
  // Leaves room for the requests that wait until shedding begins.
  connectionsMax: 10_000,
}

/** The gate's name in metrics, and its limits on requests in flight. */
const settings = { place: 'http-api', concurrency: 2_048, maxBurst: 2_048, restingLimit: 32 }

type Fetch = (request: Request, bindings: object) => Response | Promise<Response>

/** Serves `fetch` behind admission control, which queues and sheds API requests under overload. */
export function admittedListener(
  world: World,
  routes: readonly Route[],
  fetch: Fetch,
  options: { readonly hostname: string; readonly overrideGlobalObjects?: boolean },
): RequestListener {
  const gate = new RequestGate(world, settings)
  const refusals = new Refusals(world.timers)
  const patterns = routes
    .filter(isVital)
    .map(({ method, path }) => `${method} ${path.replaceAll(/\{\w+\}/g, '[^/?]+')}`)
  // Matches "METHOD /url" for the vital routes, and for all that is outside the API, such as the console's files.
  const exempt = new RegExp(`^(?:\\w+ /(?!api/|v1/)|(?:${patterns.join('|')})(?:\\?|$))`, 'i')
  // The slot that each admitted request holds. Node.js owns the responses, so they cannot carry it as a field.
  const passes = new WeakMap<object, Pass>()
  const leave = (outgoing: { readonly closed: boolean }): void => {
    const pass = passes.get(outgoing)
    passes.delete(outgoing)
    if (pass !== undefined) gate.leave(pass, outgoing.closed ? 'abandoned' : 'answered')
  }
  const serve = getRequestListener(async (request, bindings) => {
    try {
      return await fetch(request, bindings)
    } finally {
      // Frees the slot here, so that an event stream does not hold it while it lasts.
      leave(bindings.outgoing)
    }
  }, options)
  const admit = async (incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> => {
    const pass =
      gate.tryEnter(incoming.socket) ??
      (await gate.wait({
        caller: incoming.socket.remoteAddress,
        isFinishing: incoming.method === 'DELETE',
        onGone: (cancel) => outgoing.once('close', cancel),
      }))
    if (typeof pass !== 'number') return refusals.add(outgoing, pass)
    passes.set(outgoing, pass)
    // A malformed request never reaches `fetch`.
    await serve(incoming, outgoing).finally(() => leave(outgoing))
  }
  return takingAddressTokens(
    (incoming, outgoing) =>
      void (exempt.test(`${incoming.method} ${incoming.url}`) ? serve : admit)(incoming, outgoing),
  )
}

/** Routes that are never shed: renewals, health reports, and the calls that an operator needs under overload. */
function isVital({ path, access, isQuiet = false }: Route): boolean {
  return (
    isQuiet ||
    access === 'operator' ||
    access === 'overview' ||
    /\/(keep-alive|renew|health|status|cluster)$/.test(path)
  )
}
