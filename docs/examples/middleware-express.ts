import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import express from 'express'
import session from 'express-session'
import { open } from 'althing'
import { createMiddleware, createSessionStore } from 'althing/express'

const althing = await open('memory:')
const middleware = createMiddleware({
  althing,
  limit: { calls: 100, every: '1m', shared: true },
  deadline: '10s',
  health: {},
})

const app = express()
app.use(middleware)
app.use(
  session({
    store: createSessionStore(session, { althing }),
    secret: 'keep this one to yourself',
    resave: false,
    saveUninitialized: false,
  }),
)
app.get('/', (_, response) => response.send('Hello!'))

const server = createServer(app)
await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
const answer = await fetch(url)
console.log(await answer.text(), answer.headers.get('ratelimit-policy')) // Hello! "default";q=100;w=60

await middleware.drain() // on SIGTERM
console.log((await fetch(`${url}/readyz`)).status) // 503
server.closeAllConnections()
server.close()
await althing.close()
