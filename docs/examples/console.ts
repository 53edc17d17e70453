import 'reflect-metadata'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { open } from 'althing'
import { expressConsole, fastifyConsole, honoConsole, mountNestConsole, serveConsole } from 'althing/console'
import express, { type Request } from 'express'
import { fastify, type FastifyRequest } from 'fastify'
import { type Context, Hono } from 'hono'

const althing = await open('memory:', { traces: true, logs: true })

// Stands in for your own sessions.
const adminCookie = `session=${crypto.randomUUID()}`
const isAdmin = (cookie: string | undefined) => cookie === adminCookie

{
  const app = express()
  const authorize = (request: Request) => isAdmin(request.headers.cookie)
  app.use('/admin/althing', expressConsole({ althing, authorize }))
}

{
  const app = fastify()
  const authorize = (request: FastifyRequest) => isAdmin(request.headers.cookie)
  await app.register(fastifyConsole({ althing, authorize }), { prefix: '/admin/althing' })

  const reply = await app.inject({ url: '/admin/althing/metrics', headers: { cookie: adminCookie } })
  console.log(reply.statusCode) // 200
}

{
  const app = new Hono()
  const authorize = (context: Context) => isAdmin(context.req.header('cookie'))
  app.use('/admin/althing/*', honoConsole({ althing, authorize }))

  console.log((await app.request('/admin/althing/')).status) // 403
}

{
  @Module({})
  class AppModule {}
  const app = await NestFactory.create(AppModule, { logger: false })
  const authorize = (request: Request) => isAdmin(request.headers.cookie)
  mountNestConsole(app, '/admin/althing', { althing, authorize })
}

const { url } = await serveConsole({ althing, listen: '127.0.0.1:0' })
console.log((await fetch(`${url}api/v1/queues`)).status) // 200

await althing.close()
