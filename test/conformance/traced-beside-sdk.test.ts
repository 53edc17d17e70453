import { createRequire, syncBuiltinESMExports } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { HttpInstrumentation } from '@opentelemetry/instrumentation-http'
import { PgInstrumentation } from '@opentelemetry/instrumentation-pg'
import { TracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace'
import { annotate, open } from 'althing'
import { serveConsole } from 'althing/console'
import { createMiddleware } from 'althing/express'
import express from 'express'
import { expect, onTestFinished, test } from 'vitest'
import { listening } from '../../src/frameworks/web-servers.test-support.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'

const require = createRequire(import.meta.url)

test.skipIf(postgresUnavailable())(
  'beside the SDK, a request has one span and is counted, and polling leaves no trace',
  async () => {
    const postgres = await PostgresServer.start()
    onTestFinished(() => postgres.stop())
    const api = require('@opentelemetry/api') as typeof import('@opentelemetry/api')
    const exporter = new InMemorySpanExporter()
    api.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
    api.trace.setGlobalTracerProvider(
      new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }),
    )
    const instrumentations = [
      new PgInstrumentation(),
      new HttpInstrumentation({ ignoreIncomingRequestHook: ({ url }) => url !== '/orders/7' }),
    ]
    onTestFinished(() => [...instrumentations, api.trace, api.context].forEach((each) => each.disable()))
    // The instrumentations patch a module when it is required.
    const { createServer } = require('node:http') as typeof import('node:http')
    for (const name of ['pg', 'pg-pool']) require(name)
    syncBuiltinESMExports()

    await using monitor = await open('memory:')
    const { url } = await serveConsole({ althing: monitor, listen: '127.0.0.1:0', alerts: false })
    await using althing = await open(postgres.url, {
      traces: { api, service: 'shop', to: url },
    })
    const mails = althing.queues.open('mails')
    mails.process(() => 'sent')
    await (await mails.add(1)).result()
    const app = express()
      .use(createMiddleware({ althing }))
      .get('/orders/:id', async (_, reply) => {
        annotate({ tenant: 'acme' })
        reply.json(await althing.store.get('order'))
      })
    const server = await listening(createServer(app))
    onTestFinished(async () => void (await server.close()))
    expect(
      exporter
        .getFinishedSpans()
        .map(({ name }) => name)
        .join(),
    ).toContain('pg.query')
    exporter.reset()

    await (await fetch(`${server.url}/orders/7`)).text()
    await sleep(2_000)
    await expect
      .poll(async () => await (await fetch(`${url}api/v1/latency`)).json())
      .toMatchObject([{ route: 'GET /orders/:id', requests: 1 }])
    const spans = exporter.getFinishedSpans()
    expect(spans.map(({ name }) => name)).toEqual(['althing.store.get', 'GET /orders/:id'])
    expect(spans[1]?.attributes['tenant']).toBe('acme')
  },
)
