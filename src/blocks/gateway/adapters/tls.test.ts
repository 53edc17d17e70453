import { once } from 'node:events'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, type TLSSocket } from 'node:tls'
import { beforeEach, describe, expect, test } from 'vitest'
import type { HttpProxyServer, ServerTls } from '../../../core/contracts/http.ts'
import type { Logger } from '../../../core/contracts/world.ts'
import { type CertificateFiles, hasOpenssl, TestAuthority } from '../../../world/certificates.test-support.ts'
import { cleanUp, echo, ScriptedHandler, upstream } from './test-bed.test-support.ts'
import { NodeHttpProxyHost } from './http-proxy.ts'

describe.skipIf(!hasOpenssl)('certificates', () => {
  let folder: string
  let authority: TestAuthority
  const logged: string[] = []
  const logger: Logger = { log: (level, message) => void logged.push(`${level} ${message}`) }

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'althing-tls-'))
    cleanUp(() => rmSync(folder, { recursive: true }))
    authority = new TestAuthority(folder)
    logged.length = 0
  })

  async function serving(...certificates: ServerTls['certificates']): Promise<HttpProxyServer> {
    const host = new NodeHttpProxyHost(undefined, logger)
    const address = await upstream(echo)
    const handler = new ScriptedHandler(...Array.from({ length: 9 }, () => address))
    const proxy = await host.listen({ address: '127.0.0.1:0', tls: { certificates } }, handler)
    cleanUp(() => proxy.close())
    return proxy
  }

  async function dial({ address }: HttpProxyServer, servername = ''): Promise<TLSSocket> {
    const port = Number(address.split(':')[1])
    const socket = connect({ port, host: '127.0.0.1', servername, rejectUnauthorized: false })
    cleanUp(() => socket.destroy())
    await once(socket, 'secureConnect')
    return socket
  }

  async function nameSeen(proxy: HttpProxyServer, servername?: string): Promise<string | undefined> {
    const socket = await dial(proxy, servername)
    const { subject } = socket.getPeerCertificate()
    socket.destroy()
    return String(subject.CN)
  }

  test('are chosen by the host that the client names', async () => {
    const shop = authority.issue('shop', 'shop', 2, 'DNS:shop.example,DNS:*.shop.example')
    const blog = authority.issue('blog', 'blog', 2, 'DNS:blog.example')
    const cert = readFileSync(blog.certFile, 'utf8')
    const proxy = await serving(shop, { cert, key: readFileSync(blog.keyFile, 'utf8') })
    expect(await nameSeen(proxy, 'blog.example')).toBe('blog')
    expect(await nameSeen(proxy, 'www.shop.example')).toBe('shop')
    expect(await nameSeen(proxy, 'other.example')).toBe('shop')
    expect(await nameSeen(proxy)).toBe('shop')
  })

  function replace(served: CertificateFiles, by: CertificateFiles): void {
    copyFileSync(by.keyFile, served.keyFile)
    copyFileSync(by.certFile, served.certFile)
  }

  test('are read anew while connections go on', async () => {
    const served = authority.issue('old', 'served')
    const proxy = await serving(served)
    const kept = await dial(proxy, 'localhost')
    expect(kept.getPeerCertificate().subject.CN).toBe('old')
    replace(served, authority.issue('new'))
    // The files are looked at twice a second at most.
    for (const host of ['localhost', undefined])
      await expect.poll(() => nameSeen(proxy, host), { timeout: 60_000 }).toBe('new')
    kept.write('GET / HTTP/1.1\r\nHost: h\r\n\r\n')
    expect(String((await once(kept, 'data'))[0])).toMatch(/^HTTP\/1\.1 200 /)
  })

  test('that cannot be used are reported, and the ones before stay', async () => {
    const served = authority.issue('old', 'served')
    const proxy = await serving(served)
    writeFileSync(served.certFile, '-----BEGIN CERTIFICATE-----\nhalf')
    await expect
      .poll(async () => [await nameSeen(proxy), logged.length > 0], { timeout: 60_000 })
      .toEqual(['old', true])
    expect(logged).toEqual([expect.stringMatching(/^error .*the previous ones stay in use/)])
  })

  test('are checked before the address is taken', async () => {
    const one = authority.issue('one')
    const two = authority.issue('two')
    const refused = (tls: unknown, ...words: string[]): Promise<void> =>
      expect(serving(...(tls as ServerTls['certificates']))).rejects.toMatchObject({
        code: 'invalid-argument',
        message: expect.stringMatching(words.join('.*')),
      })
    await refused([], 'tls.certificates')
    await refused([{ certFile: one.certFile }], 'tls.certificates\\[0\\]', 'keyFile')
    await refused([one, null], 'tls.certificates\\[1\\]')
    await refused([{ certFile: one.certFile, keyFile: two.keyFile }], 'one.pem', 'mismatch')
    await refused([{ ...one, keyFile: join(folder, 'none') }], 'none cannot be read')
  })

  test('a client that speaks no TLS is cut, and others are served', async () => {
    const proxy = await serving(authority.issue('one'))
    await expect(fetch(`http://${proxy.address}/`)).rejects.toThrow()
    expect(await nameSeen(proxy)).toBe('one')
  })
})
