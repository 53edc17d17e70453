import { fileURLToPath } from 'node:url'
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { z } from 'zod'
import { AlthingError, type ErrorCode, isAlthingError } from '../althing.ts'
import { parseForm } from '../app/api/forms.ts'
import { assertOwnPage } from '../app/api/own-page.ts'
import { pageHeaders } from '../app/api/page-files.ts'
import type { ClusterWatch } from './cluster-watch.ts'
import { LoadHistory, reportForm } from './load-history.ts'
import { faults, type WallState } from './wall-state.ts'

export interface WallApiOptions {
  readonly cluster: ClusterWatch
  /** How many agents there are. */
  readonly agents: number | undefined
}

/** `dist/wall`, where the build puts the page. */
const folder = fileURLToPath(
  new URL(import.meta.url.endsWith('.ts') ? '../../../../dist/wall' : '../../../../wall', import.meta.url),
)
const reportBytesMax = 64 * 1024

export const loopbackHost = /^(127(\.\d{1,3}){3}|localhost)(:\d{1,5})?$/i

const stateForm = z.strictObject({ since: z.coerce.number().int().nonnegative().default(0) })
const faultForm = z.strictObject({ name: z.string().regex(/^\w[\w-]{0,63}$/), fault: z.enum(faults) })

const statuses: Readonly<Partial<Record<ErrorCode, number>>> = {
  'invalid-argument': 400,
  'permission-denied': 403,
  'not-found': 404,
  'too-large': 413,
  unavailable: 503,
}

/** The wall's routes: reports in, state out, faults, and its page. */
export function createWallApi({ cluster, agents }: WallApiOptions): Hono {
  const history = new LoadHistory()
  const api = new Hono()
  api.use(async ({ req }, next) => {
    assertThisMachine((name) => req.header(name))
    if (req.method === 'POST')
      assertOwnPage((name) => (name === 'x-forwarded-host' ? undefined : req.header(name)))
    await next()
  })
  const onError = (): never => {
    throw new AlthingError('too-large', `the body is over ${reportBytesMax} bytes`, { outcome: 'none' })
  }
  api.post('/reports', bodyLimit({ maxSize: reportBytesMax, onError }), async (context) => {
    const body: unknown = await context.req.json().catch((cause: unknown) => {
      throw new AlthingError('invalid-argument', 'the body is not JSON', { outcome: 'none', cause })
    })
    history.add(parseForm(reportForm, body), Date.now())
    return context.body(null, 204)
  })
  api.get('/state', (context) => {
    const { since } = parseForm(stateForm, context.req.query())
    const nowMs = Date.now()
    const { processes, events, awake, links, thinking } = cluster
    const seconds = history.seconds(since, nowMs)
    const state = {
      nowMs,
      links,
      seconds,
      run: history.run,
      agents: { all: agents, awake },
      processes,
      events,
      thinking,
    }
    return Response.json(state satisfies WallState, { headers: { 'cache-control': 'no-store' } })
  })
  api.post('/processes/:name/:fault', (context) => {
    const { name, fault } = parseForm(faultForm, context.req.param())
    return cluster.act(name, fault)
  })
  api.get('/*', ...pageHeaders(), serveStatic({ root: folder }))
  api.notFound(({ req }) => replyWith(new AlthingError('not-found', `there is no ${req.method} ${req.path}`)))
  api.onError((error) =>
    replyWith(isAlthingError(error) ? error : new AlthingError('internal', error.message)),
  )
  return api
}

/** Another site can make its name point at this machine. The browser then sends that name as `Host`. */
function assertThisMachine(header: (name: string) => string | undefined): void {
  const host = header('host') ?? ''
  if (loopbackHost.test(host)) return
  throw new AlthingError('permission-denied', `the Host ${host} is not a loopback address`, {
    outcome: 'none',
  })
}

function replyWith(error: AlthingError): Response {
  return Response.json({ error: error.toJSON() }, { status: statuses[error.code] ?? 500 })
}
