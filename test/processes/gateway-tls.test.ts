// `althing gateway` with certificates in files, as a user would run it.
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { TLSSocket } from 'node:tls'
import { afterAll, expect, test } from 'vitest'
import { hasOpenssl, TestAuthority } from '../../src/world/certificates.test-support.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

test.runIf(hasOpenssl)(
  'serves HTTP/2 with the files given, and a renewed certificate without a restart',
  async () => {
    const folder = scratchFolder('gateway-tls')
    const authority = new TestAuthority(folder)
    const { certFile, keyFile } = authority.issue('shop')
    const ca = readFileSync(authority.caFile, 'utf8')
    const cluster = await NodeCluster.start(1, { blocks: ['gateway', 'discovery:shop'] })
    const worker = createServer((request, response) => response.end(`shop got ${request.url}`))
    await new Promise<void>((resolve) => worker.listen(0, '127.0.0.1', resolve))
    const althing = await cluster.open()
    const address = `127.0.0.1:${(worker.address() as AddressInfo).port}`
    await althing.discovery.register({ service: 'shop', address })

    const routes = join(folder, 'rules.json')
    writeFileSync(routes, JSON.stringify([{ service: 'shop', path: '/shop' }]))
    const files = ['--cert', certFile, '--key', keyFile]
    const gateway = Child.command(
      [...['gateway', '--url', cluster.url, '--routes', routes, '--listen', '127.0.0.1:0', ...files]],
      { env: cluster.env },
    )
    const started = await gateway.event({ event: 'listening' })
    const ask = (path: string) => askOnce(`https://${String(started['address'])}`, path, ca)

    const first = await eventually('the gateway knows the instance', async () => {
      const answer = await ask('/shop/7')
      return answer.status === 200 && answer
    })
    expect(first.body).toBe('shop got /shop/7')
    authority.issue('shop')
    await eventually('the new certificate is served', async () => {
      const { serial } = await ask('/shop')
      return serial !== first.serial
    })
    expect(await ask('/cart')).toMatchObject({ status: 404 })
    const metrics = await (await fetch(`http://${String(started['admin'])}/metrics`)).text()
    expect(metrics).toContain('althing_gateway_unrouted_total 1\n')

    await althing.close()
    worker.close()
  },
)

interface Answer {
  readonly status: number
  readonly body: string
  /** Of the certificate. */
  readonly serial: string
}

/** By HTTP/2, on a connection of its own. */
function askOnce(origin: string, path: string, ca: string): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const session = connectHttp2(origin, { ca })
    session.on('error', reject)
    const request = session.request({ ':path': path })
    let status = 0
    let body = ''
    request.setEncoding('utf8')
    request.on('response', (headers) => {
      status = Number(headers[':status'])
    })
    request.on('data', (text: string) => {
      body += text
    })
    request.on('end', () => {
      const serial = (session.socket as TLSSocket).getPeerCertificate().serialNumber
      session.close()
      resolve({ status, body, serial })
    })
  })
}
