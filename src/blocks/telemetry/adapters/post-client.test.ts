import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { hasOpenssl, testTls } from '../../../world/certificates.test-support.ts'
import { HttpReceiver } from './otlp-receiver.ts'

async function receiverOf(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const receiver = new HttpReceiver({ url, usesGzip: false })
  onTestFinished(() => receiver.close().then(() => void server.close()))
  return {
    server,
    receiver,
    post: () => receiver.post('/v1/traces', Buffer.from('{}'), 'application/json').then(String),
  }
}

test('posts state their length and share a connection', async () => {
  const { post } = await receiverOf(({ headers, socket }, reply) =>
    reply.end(`${headers['content-length']} ${socket.remotePort}`),
  )
  const first = await post()
  expect(first).toMatch(/^2 /)
  expect(await post()).toBe(first)
})

test.each<[string, RequestListener]>([
  ['is too long', (_, reply) => reply.end(Buffer.alloc(2 ** 20 + 1))],
  ['breaks off', (_, reply) => reply.write('half', () => reply.destroy())],
])('a post fails if its response %s', async (_, listener) => {
  await expect((await receiverOf(listener)).post()).rejects.toMatchObject({ code: 'unavailable' })
})

test('closing fails the posts in flight, and later ones', async () => {
  const { server, receiver, post } = await receiverOf(() => {})
  const posted = post().catch((error: unknown) => error)
  await once(server, 'request')
  await receiver.close()
  expect(await posted).toMatchObject({ code: 'unavailable' })
  await expect(post()).rejects.toThrow(/closed/)
})

test.skipIf(!hasOpenssl)('over HTTPS, only a certificate from the given authority is trusted', async () => {
  const { ca, tls } = testTls()
  const server = createSecureServer(tls.certificates[0] as object, (_, reply) => reply.end('ok'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const post = (trusted?: string) =>
    new HttpReceiver({ url, usesGzip: false, ca: trusted })
      .post('/', Buffer.from('{}'), 'application/json')
      .then(String)
  expect(await post(ca)).toBe('ok')
  await expect(post()).rejects.toThrow(/certificate/)
})
