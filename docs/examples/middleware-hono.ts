import { Hono } from 'hono'
import { open } from 'althing'
import { createMiddleware } from 'althing/hono'

const althing = await open('memory:')
const app = new Hono()
app.use(
  createMiddleware({
    althing,
    limit: { calls: 1, every: '1m', by: (context) => context.req.header('x-api-key') },
  }),
)
app.get('/', (context) => context.text('Hello!'))

const headers = { 'x-api-key': 'ada' }
console.log((await app.request('/', { headers })).status) // 200
console.log((await app.request('/', { headers })).status) // 429
await althing.close()
