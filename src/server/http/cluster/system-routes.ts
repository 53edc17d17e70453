import { z } from 'zod'
import type { HttpContext } from '../http-context.ts'
import { plainRoute, type Route } from '../route.ts'

export function systemRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /health',
      access: 'open',
      id: 'getHealth',
      isQuiet: true,
      tag: 'system',
      summary: 'Whether the process serves: restart it when not',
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
      summary: 'Whether the node knows a leader and has caught up: send it nothing when not',
      answer: {
        json: z.object({
          ready: z.boolean(),
          problem: z.string().optional(),
          recovery: z.string().optional(),
        }),
      },
      alsoAnswers: { 503: 'Not ready; `problem` says why, and `recovery` is present while a start advances' },
      handle: async ({ context }) => {
        const { isReady, problem, vitals } = http.node.status()
        if (isReady) return { ready: true }
        return context.json({ ready: false, problem, recovery: vitals?.recovery }, 503)
      },
    }),
    plainRoute({
      at: 'GET /metrics',
      id: 'getMetrics',
      isQuiet: true,
      tag: 'system',
      summary: 'Metrics in the text format of Prometheus, or of OpenMetrics where `Accept` asks for that',
      answer: { media: 'text/plain' },
      handle: async ({ context }) => {
        const { text, contentType } = await http.metrics(context.req.header('accept'))
        return new Response(text, { headers: { 'Content-Type': contentType } })
      },
    }),
  ]
}
