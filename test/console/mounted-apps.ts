// Real applications that mount the console behind a cookie, after their body parsers.
import 'reflect-metadata'
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { type INestApplication, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import {
  type ConsoleOptions,
  type ConsolePermission,
  expressConsole,
  fastifyConsole,
  fetchConsole,
  honoConsole,
  mountNestConsole,
} from 'althing/console'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'

export interface MountedApp extends AsyncDisposable {
  /** Of the console, with a trailing slash. */
  readonly url: string
}

const path = '/admin/althing'
const user = () => 'ada'

async function permissionOf(cookie = ''): Promise<ConsolePermission> {
  const [, role = ''] = /role=(\w+)/.exec(cookie) ?? []
  if (role === 'broken') throw new Error('the session store is down')
  return { admin: true, viewer: 'read-only', customer: { id: 7 } }[role] as ConsolePermission
}

export const mountedApps = {
  Express(options) {
    const admin = express
      .Router()
      .use(
        '/althing',
        expressConsole({ ...options, user, authorize: (request) => permissionOf(request.headers.cookie) }),
      )
    const app = express().set('env', 'test').use(express.json(), express.text(), express.urlencoded())
    return running(app.use('/admin', admin).listen(0, '127.0.0.1'))
  },
  async Fastify(options) {
    const app = fastify()
    await app.register(
      fastifyConsole({ ...options, user, authorize: ({ headers }) => permissionOf(headers.cookie) }),
      { prefix: path },
    )
    await app.listen({ host: '127.0.0.1', port: 0 })
    return await running(app.server)
  },
  Hono(options) {
    const admin = new Hono().use(
      '/althing/*',
      honoConsole({ ...options, user, authorize: ({ req }) => permissionOf(req.header('cookie')) }),
    )
    const app = new Hono().onError((_, context) => context.text('failed', 500))
    app.use(async ({ req }, next) => {
      if (req.header('content-type') === 'application/json') await req.json()
      await next()
    })
    const { fetch } = app.route('/admin', admin)
    return running(serve({ fetch, hostname: '127.0.0.1', port: 0, overrideGlobalObjects: false }) as Server)
  },
  'a fetch handler'(options) {
    const authorize = ({ headers }: Request) => permissionOf(headers.get('cookie') ?? '')
    const fetch = (request: Request) => fetchConsole({ ...options, path, user, authorize })(request)
    return running(serve({ fetch, hostname: '127.0.0.1', port: 0, overrideGlobalObjects: false }) as Server)
  },
  'NestJS on Express': async (options) =>
    await nest(await NestFactory.create(App, { logger: false }), options),
  'NestJS on Fastify': async (options) =>
    await nest(await NestFactory.create(App, new FastifyAdapter(), { logger: false }), options),
} satisfies Record<string, (options: ConsoleOptions) => Promise<MountedApp>>

class App {
  readonly name = 'shop'
}
Module({})(App)

async function nest(app: INestApplication, options: ConsoleOptions): Promise<MountedApp> {
  mountNestConsole(app, path, { ...options, user, authorize: ({ headers }) => permissionOf(headers.cookie) })
  return await running(await app.listen(0, '127.0.0.1'))
}

async function running(server: Server): Promise<MountedApp> {
  if (!server.listening) await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}/`,
    [Symbol.asyncDispose]: async () => server.close().closeAllConnections(),
  }
}
