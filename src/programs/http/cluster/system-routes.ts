import { z } from 'zod'
import type { HttpContext } from '../http-context.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'

/** The routes for probes and metrics. They are called all the time, so `isQuiet` keeps them out of traces. */
export function systemRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /health',
      access: 'open',
      id: 'getHealth',
      isQuiet: true,
      tag: 'system',
      summary: 'Liveness probe: restart the process if it fails',
      answer: { json: z.object({ ok: z.boolean(), problem: z.string().optional() }) },
      alsoAnswers: { 503: 'The node has failed and must be restarted' },
      handle: async ({ context }) => {
        const failure = http.node.failure()
        if (failure === undefined) return { ok: true }
        return context.json({ ok: false, problem: failure.message }, 503)
      },
    }),
    plainRoute({
      at: 'GET /ready',
      access: 'open',
      id: 'getReady',
      isQuiet: true,
      tag: 'system',
      summary: 'Readiness probe: succeeds if the node knows a leader and has caught up',
      answer: {
        json: z.object({
          ready: z.boolean(),
          problem: z.string().optional(),
          recovery: z.string().optional(),
        }),
      },
      alsoAnswers: {
        503: 'Not ready; `problem` says why, and `recovery` shows the progress of startup recovery',
      },
      handle: async ({ context }) => {
        const { isReady, problem, vitals } = http.node.status()
        if (isReady) return { ready: true }
        return context.json({ ready: false, problem, recovery: vitals?.recovery }, 503)
      },
    }),
    metricsRoute(http),
  ]
}

export function metricsRoute(http: Pick<HttpContext, 'metrics'>): Route {
  return plainRoute({
    at: 'GET /metrics',
    id: 'getMetrics',
    needsNoToken: true,
    isQuiet: true,
    tag: 'system',
    summary: 'Returns metrics in the Prometheus text format, or as OpenMetrics if `Accept` requests it',
    answer: { media: 'text/plain' },
    handle: async ({ context }) => {
      const { text, contentType } = await http.metrics(context.req.header('accept'))
      return new Response(text, { headers: { 'Content-Type': contentType } })
    },
  })
}
