import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import type { IncomingMessage, RequestListener } from 'node:http'
import { createServer, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { TLSSocket } from 'node:tls'
import { getRequestListener } from '@hono/node-server'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { waitFor } from '../../../../test/levels/wait-for.ts'
import { hasOpenssl, TestAuthority } from '../../../world/certificates.test-support.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { createHttpCache, type HttpCache } from './http-cache.ts'

const world = createNodeWorld({ dataFolder: '/nowhere' })

type Render = (request: IncomingMessage) => { body: string; headers: Record<string, string> }

const listeners: Record<string, (pages: HttpCache, render: Render) => RequestListener> = {
  middleware: (pages, render) => (request, response) =>
    pages.middleware(request, response, () => {
      const { body, headers } = render(request)
      response.writeHead(200, headers).end(body)
    }),
  fetch: (pages, render) => {
    const handler = pages.fetch((_, { incoming }: { incoming: unknown }) => {
      const { body, headers } = render(incoming as IncomingMessage)
      return new Response(body, { headers })
    })
    const listener = getRequestListener(handler, { overrideGlobalObjects: false })
    return (request, response) => void listener(request, response)
  },
}

describe.skipIf(!hasOpenssl)('with client certificates', () => {
  const keys = new Map<string, { cert: Buffer; key: Buffer }>()
  let folder: string
  let ca: Buffer

  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'althing-pages-'))
    const authority = new TestAuthority(folder)
    ca = readFileSync(authority.caFile)
    for (const name of ['ada', 'bob']) {
      const { certFile, keyFile } = authority.issue(name)
      keys.set(name, { cert: readFileSync(certFile), key: readFileSync(keyFile) })
    }
  })
  afterAll(() => rmSync(folder, { recursive: true }))

  test.for(Object.entries(listeners))('%s keeps each user a page of their own', async ([name, listener]) => {
    let renders = 0
    const render: Render = ({ url, socket }) => {
      const user = (socket as TLSSocket).getPeerCertificate()?.subject?.CN ?? 'visitor'
      const control = { '/': 'max-age=600', '/public': 'public, max-age=600' }[url as string]
      const headers = { 'cache-control': control ?? 'max-age=0, stale-while-revalidate=600' }
      return { body: `${String(user)} ${++renders}`, headers }
    }
    const tls = { ...keys.get('ada'), ca, requestCert: true, rejectUnauthorized: false }
    const server = createServer(tls, listener(createHttpCache({ world }), render)).listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const ask = async (user: string, path: string): Promise<string> => {
      const request = get({ host: '127.0.0.1', port, path, ca, agent: false, ...keys.get(user) })
      return await text((await once(request, 'response'))[0])
    }
    const pages = []
    for (const user of ['', 'ada', 'bob', 'ada', '']) pages.push(await ask(user, '/'))
    expect(pages).toEqual(['visitor 1', 'ada 2', 'bob 3', 'ada 2', 'visitor 1'])
    expect([await ask('ada', '/public'), await ask('bob', '/public')]).toEqual(['ada 4', 'ada 4'])
    if (name !== 'middleware') return
    // A revalidation has no connection of its own.
    expect(await ask('bob', '/stale')).toBe('bob 5')
    await waitFor(async () => expect(await ask('bob', '/stale')).toMatch(/^bob (?!5$)/))
  })
})
