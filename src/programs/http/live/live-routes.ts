import { z } from 'zod'
import { type EventMessage, eventStream } from '../../../server/http/live/event-stream.ts'
import type { HttpContext } from '../http-context.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'
import { liveSample } from '../../../server/http/live/live-sample.ts'

export function liveRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/live/history',
      access: 'overview',
      id: 'liveHistory',
      isQuiet: true,
      tag: 'live',
      summary: 'Returns the cluster metrics that this node sampled in the last five minutes, oldest first',
      description:
        'Samples are taken every five seconds, or every second while a client streams `/api/v1/live`.',
      answer: { json: z.array(liveSample) },
      handle: async () => http.history.kept,
    }),
    plainRoute({
      at: 'GET /api/v1/live',
      access: 'overview',
      id: 'live',
      isQuiet: true,
      tag: 'live',
      summary: "Streams the console's data about once a second, as server-sent `snapshot` events",
      description:
        'A section that cannot be read is null, and is listed in `problems`. Services fall back to the last known list, whose age is in `staleServices`.',
      answer: { media: 'text/event-stream' },
      handle: async ({ context }) => eventStream(http, context, (ended) => snapshots(http, ended)),
    }),
  ]
}

async function* snapshots(http: HttpContext, ended: AbortSignal): AsyncGenerator<EventMessage> {
  for await (const data of http.live.follow(ended)) yield { event: 'snapshot', data }
}
