import 'reflect-metadata'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { Controller, Get, Module, Post } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import {
  createIdempotency,
  createMiddleware as forExpress,
  type IdempotencyOptions,
} from './express/index.ts'
import { createMiddleware as forFastify } from './fastify/index.ts'
import { createIdempotency as honoIdempotency, createMiddleware as forHono } from './hono/index.ts'
import { AlthingModule, createIdempotency as nestIdempotency } from './nest/index.ts'
import type { Drainable, MiddlewareOptions } from './request-guard.ts'

/** What the servers of the tests answer, as JSON. */
export interface Routes {
  get(): unknown
  /** The framework has read a JSON body before. */
  post(): unknown
}

export interface WebServer {
  readonly url: string
  /** Not for NestJS, which drains by itself when it is closed. */
  readonly middleware?: Drainable
  close(): Promise<unknown>
}

/** Options that do not depend on the framework. */
export type CommonOptions = MiddlewareOptions<unknown> & {
  readonly idempotency?: IdempotencyOptions<unknown>
}

/** Each starts a real server with the middleware before `routes`, at `/route`. */
export const frameworks: Readonly<
  Record<string, (options: CommonOptions, routes: Routes) => Promise<WebServer>>
> = {
  async Express({ idempotency, ...options }, routes) {
    const middleware = forExpress(options)
    const app = express()
    app.use(middleware)
    app.use(express.json())
    if (idempotency) app.use(createIdempotency(idempotency))
    app.get('/route', async (_, response) => response.json(await routes.get()))
    app.post('/route', async (_, response) => response.json(await routes.post()))
    return { ...(await listening(createServer(app))), middleware }
  },

  async Fastify({ idempotency, ...options }, routes) {
    const middleware = forFastify(options)
    const app = fastify({ forceCloseConnections: true })
    app.register(middleware)
    if (idempotency) app.addHook('preHandler', createIdempotency(idempotency))
    app.get('/route', async () => await routes.get())
    app.post('/route', async () => await routes.post())
    const url = await app.listen({ host: '127.0.0.1', port: 0 })
    return { url, middleware, close: () => app.close() }
  },

  async Hono({ idempotency, ...options }, routes) {
    const middleware = forHono(options)
    const app = new Hono()
    app.use(middleware)
    if (idempotency) app.use(honoIdempotency(idempotency))
    // Its own logs what a handler throws.
    app.onError((_, context) => context.text('failed', 500))
    app.get('/route', async (context) => context.json(await routes.get()))
    app.post('/route', async (context) => {
      await context.req.json()
      return context.json(await routes.post())
    })
    const server = await new Promise<Server>((resolve) => {
      const made = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }, () => resolve(made as Server))
    })
    return { ...addressed(server), middleware }
  },

  async NestJS({ idempotency, ...options }, routes) {
    class Answers {
      get(): unknown {
        return routes.get()
      }
      post(): unknown {
        return routes.post()
      }
    }
    class App {}
    // As decorators do it.
    Get('route')(Answers.prototype, 'get', descriptorOf(Answers, 'get'))
    Post('route')(Answers.prototype, 'post', descriptorOf(Answers, 'post'))
    Controller()(Answers)
    Module({ imports: [AlthingModule.forRoot(options)], controllers: [Answers] })(App)
    const app = await NestFactory.create(App, { logger: false, forceCloseConnections: true })
    if (idempotency) app.useGlobalInterceptors(nestIdempotency(idempotency))
    await app.listen(0, '127.0.0.1')
    return { url: await app.getUrl(), close: () => app.close() }
  },
}

function descriptorOf(type: { readonly prototype: object }, method: string): PropertyDescriptor {
  return Object.getOwnPropertyDescriptor(type.prototype, method) as PropertyDescriptor
}

export async function listening(server: Server): Promise<WebServer> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return addressed(server)
}

function addressed(server: Server): WebServer {
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    async close() {
      server.closeAllConnections()
      await new Promise((resolve) => server.close(resolve))
    },
  }
}
