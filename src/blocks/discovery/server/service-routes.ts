import { z } from 'zod'
import { WatchedLiveSet } from '../live-set.ts'
import type { LiveSetState } from '../discovery-types.ts'
import { serviceRange } from '../instance-entry.ts'
import { filterFields } from '../service-operations.ts'
import { matches, type ServiceFilter } from '../service-view.ts'
import { type EventMessage, eventStream } from '../../../server/http/live/event-stream.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'
import type { StoreContext } from '../../../server/http/store-context.ts'

const staleAfterMs = 10_000

const nameParam = z.object({ name: z.string().min(1).describe('URL-encoded') })

/** The HTTP route that streams a service's instances. It is a plain route, since operations cannot stream. */
export function watchRoute(http: StoreContext): Route {
  return plainRoute({
    at: 'GET /api/v1/services/{name}/watch',
    id: 'watchService',
    tag: 'coordination',
    summary: 'The instances of a service, now and after each change, as server-sent events',
    description: [
      'Each `state` event carries all instances, as `getService` does; its id is the revision. A slow reader skips intermediate states. While the cluster is unreachable,',
      'the state is marked `stale`. The full state is sent again after a reconnect.',
    ].join(' '),
    params: nameParam,
    query: z.object(filterFields),
    answer: { media: 'text/event-stream' },
    handle: ({ params, query, context }) => {
      serviceRange(params.name)
      return Promise.resolve(eventStream(http, context, (ended) => states(http, params.name, query, ended)))
    },
  })
}

async function* states(
  http: StoreContext,
  service: string,
  filter: ServiceFilter,
  ended: AbortSignal,
): AsyncGenerator<EventMessage> {
  const { store, world } = http
  const liveSet = new WatchedLiveSet({ store, world, service, staleAfterMs, onClose: () => {} })
  const close = (): void => liveSet.close()
  ended.addEventListener('abort', close, { once: true })
  if (ended.aborted) close()
  try {
    await liveSet.ready
    for await (const state of liveSet.changes) yield eventOf(service, state, filter)
  } finally {
    ended.removeEventListener('abort', close)
    close()
  }
}

function eventOf(
  name: string,
  { instances, stale, revision }: LiveSetState,
  filter: ServiceFilter,
): EventMessage {
  const shown = instances.filter((instance) => matches(instance, filter))
  const data = JSON.stringify({ name, instances: shown, stale, revision })
  return { event: 'state', data, id: String(revision) }
}
