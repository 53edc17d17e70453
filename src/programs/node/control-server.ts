import { Hono } from 'hono'
import { AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import { HttpListener } from '../../server/http-listener.ts'
import { httpStatusOf } from '../../server/http/http-status.ts'
import type { Supervisor } from './supervisor.ts'

/** Starts the supervisor's loopback HTTP API. The console's fault panel reaches it through a node. */
export function startControlServer(supervisor: Supervisor): Promise<HttpListener> {
  const app = new Hono()
  // Any web page in a local browser could send requests here. Those carry an `Origin`.
  app.use(async (context, next) => {
    if (context.req.header('origin') !== undefined)
      throw new AlthingError('permission-denied', 'the supervisor does not accept requests from web pages')
    await next()
  })
  app.get('/processes', (context) => context.json(supervisor.list()))
  for (const action of ['kill', 'pause', 'resume', 'start'] as const) {
    app.post(`/processes/:name/${action}`, (context) => {
      const { name } = context.req.param()
      supervisor[action](name)
      return context.json(supervisor.list().find((status) => status.name === name))
    })
  }
  app.onError((error, context) => {
    const failure = asAlthingError(error)
    return context.json({ error: failure }, httpStatusOf[failure.code])
  })
  return HttpListener.start(app.fetch, '127.0.0.1:0')
}
