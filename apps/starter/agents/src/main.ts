import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { open, shutdown } from 'althing'
import { createMiddleware } from 'althing/hono'
import { Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { openAgents, outputOf } from './agents.ts'

const althing = await open(process.env.ALTHING_URL || 'file:./data/store')
const agents = openAgents(althing)
await agents.host()

const page = readFileSync(new URL('../chat.html', import.meta.url), 'utf8')
const agentPath = '/agents/:agent{[\\w-]+}'
const turnPath = `${agentPath}/turns/:turn{[\\w-]+}`

const app = new Hono()
// Answers /livez and /readyz. Add your login after it: as it stands, anyone can use any agent.
app.use(createMiddleware({ althing, health: {}, keepScope: false }))
app.use(async ({ req, text }, next) =>
  req.path.length > 200 ? text('The path is too long', 414) : await next(),
)
app.get('/', ({ html }) => html(page))
app.get('/agents', async ({ req, json }) => json(await agents.list({ after: req.query('after') })))
app.get(agentPath, async ({ req, json }) => json(await agents.call(req.param('agent'), 'history')))

app.delete(agentPath, async ({ req, body }) => {
  const agent = req.param('agent')
  const turns = await agents.call(agent, 'history')
  await agents.destroy(agent)
  // The last answer may have been waiting for `finish`.
  const last = turns.filter(({ answer }) => answer !== undefined).at(-1)
  if (last !== undefined) await outputOf(althing, agent, last.id).end({ error: last.error })
  for (const { id, answer } of turns)
    if (answer === undefined) await outputOf(althing, agent, id).end({ error: 'deleted' })
  return body(null, 204)
})

// The client chooses the turn's id, so it can safely repeat the request.
app.put(turnPath, bodyLimit({ maxSize: 10_000 }), async ({ req, text, body }) => {
  const { agent, turn } = req.param()
  const question = (await req.text()).trim()
  if (question === '') return text('Send the question as the request body', 400)
  await agents.tell(agent, 'ask', { id: turn, question }, { key: turn })
  return body(null, 202)
})

app.get(turnPath, ({ req }) => outputOf(althing, req.param('agent'), req.param('turn')).response(req.raw))

app.post(`${turnPath}/stop`, async ({ req, body }) => {
  await outputOf(althing, req.param('agent'), req.param('turn')).end({ error: 'stopped' })
  return body(null, 204)
})

const hostname = process.env.HOST || '127.0.0.1'
const server = serve({ fetch: app.fetch, port: Number(process.env.PORT || 3000), hostname })
await once(server, 'listening')
// On SIGTERM or Ctrl-C, running turns finish. The grace period exceeds the model's timeout.
shutdown({ althing, servers: [server], grace: '6m' })
console.log(`Listening on http://${hostname}:${(server.address() as AddressInfo).port}`)
