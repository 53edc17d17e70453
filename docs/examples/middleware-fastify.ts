import cookie from '@fastify/cookie'
import session from '@fastify/session'
import { fastify } from 'fastify'
import { open } from 'althing'
import { createMiddleware, createSessionStore } from 'althing/fastify'

const althing = await open('memory:')
const app = fastify()
app.register(createMiddleware({ althing, deadline: '10s' }))
app.register(cookie)
app.register(session, {
  store: createSessionStore({ althing }),
  secret: 'at least 32 characters that nobody knows',
  saveUninitialized: false,
})
app.get('/', async () => 'Hello!')

console.log((await app.inject('/')).body) // Hello!
await app.close()
await althing.close()
