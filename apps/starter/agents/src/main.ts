import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { isAlthingError, open, shutdown } from 'althing'
import { createMiddleware } from 'althing/hono'
import { Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { openAgents } from './agents.ts'
import { outputOf } from './turns.ts'

const althing = await open(process.env.ALTHING_URL || 'file:./data/store', { compatibility: '0.7' })
const agents = openAgents(althing)
await agents.host()

const page = readFileSync(new URL('../chat.html', import.meta.url), 'utf8')
const agentPath = '/agents/:agent{[\\w-]+}'
const turnPath = `${agentPath}/turns/:turn{[\\w-]+}`

const app = new Hono()
// Answers /livez and /readyz. Add your login after it: as it stands, anyone can use any agent.
app.use(createMiddleware({ althing, health: {}, keepScope: false }))
app.use('/agents/*', async ({ req, text }, next) =>
  req.path.length > 200 ? text('The path is too long', 414) : await next(),
)
app.get('/', ({ html }) => html(page))
app.get('/agents', async ({ req, json }) => json(await agents.list({ after: req.query('after') })))
app.get(agentPath, async ({ req, json }) => json(await agents.call(req.param('agent'), 'history')))

app.delete(agentPath, async ({ req, body }) => {
  await agents.destroy(req.param('agent'), { erase: true })
  return body(null, 204)
})

// The client chooses the turn's id, so it can safely repeat the request.
app.put(turnPath, bodyLimit({ maxSize: 10_000 }), async ({ req, text, body }) => {
  const { agent, turn } = req.param()
  const question = (await req.text()).trim()
  if (question === '') return text('Send the question as the request body', 400)
  await agents.call(agent, 'ask', { id: turn, question }, { key: turn })
  return body(null, 202)
})

app.get(turnPath, ({ req }) => {
  const format = req.query('format') === 'ai' ? 'ai' : 'events'
  return outputOf(althing, req.param('agent'), req.param('turn')).response(req.raw, { format })
})

// The token comes in the turn's stream, as the `approvalId` of a tool call.
app.post('/approvals/:token/:decision{(?:approve|deny)}', async ({ req, text }) => {
  const outcome = await althing.workflows.resolveToken(
    req.param('token'),
    req.param('decision') === 'approve',
  )
  return text(outcome, ({ accepted: 200, duplicate: 200, 'too-late': 409, unknown: 404 } as const)[outcome])
})

app.post(`${turnPath}/stop`, async ({ req, body }) => {
  await agents.call(req.param('agent'), 'stop', req.param('turn')).catch(ignoreNotFound)
  return body(null, 204)
})

const hostname = process.env.HOST || '127.0.0.1'
const server = serve({ fetch: app.fetch, port: Number(process.env.PORT || 3000), hostname })
await once(server, 'listening')
// On SIGTERM or Ctrl-C, running steps get this long to finish. Another process repeats the rest.
shutdown({ althing, servers: [server], grace: '6m' })
console.log(`Listening on http://${hostname}:${(server.address() as AddressInfo).port}`)

function ignoreNotFound(error: unknown): void {
  if (!isAlthingError(error, 'not-found')) throw error
}
