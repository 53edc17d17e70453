import { z } from 'zod'
import * as answers from '../answers.ts'
import { type EventMessage, eventStream } from './event-stream.ts'
import type { HttpContext } from '../http-context.ts'
import { plainRoute, type Route } from '../route.ts'

export function liveRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/live/history',
      access: 'overview',
      id: 'liveHistory',
      isQuiet: true,
      tag: 'live',
      summary: 'The figures of the last five minutes, oldest first, as this node has seen the cluster',
      description: 'Every five seconds, and every second while somebody follows `/api/v1/live`.',
      answer: { json: z.array(answers.figures) },
      handle: async () => http.history.kept,
    }),
    plainRoute({
      at: 'GET /api/v1/live',
      access: 'overview',
      id: 'live',
      isQuiet: true,
      tag: 'live',
      summary: 'All that the console shows, about once a second, as server-sent events `snapshot`',
      description:
        'A part that cannot be read at the moment is null, and `problems` names it; services are then the last that the node knew, and `staleServices` says how old.',
      answer: { media: 'text/event-stream' },
      handle: async ({ context }) => eventStream(http, context, (ended) => snapshots(http, ended)),
    }),
  ]
}

async function* snapshots(http: HttpContext, ended: AbortSignal): AsyncGenerator<EventMessage> {
  for await (const data of http.live.follow(ended)) yield { event: 'snapshot', data }
}
