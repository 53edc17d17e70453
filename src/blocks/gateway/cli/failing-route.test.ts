import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'
import { open } from '../../althing.ts'
import { startGatewayServer } from './gateway-server.ts'
import { Sidecar } from './sidecar.ts'

type Caller = (url: string) => Promise<(path: string) => Promise<Response>>

const listen = '127.0.0.1:0'
const post = { method: 'POST' }
const callers: Record<string, Caller> = {
  async gateway(url) {
    const server = await startGatewayServer({
      url,
      listen,
      service: 'shop',
      balancer: 'round-robin',
      graceMs: 0,
    })
    onTestFinished(() => server.close())
    return (path) => fetch(`http://${server.gateway.address}${path}`, post)
  },
  async sidecar(url) {
    const sidecar = await Sidecar.start({ url, listen })
    onTestFinished(() => sidecar.close(0))
    return (path) => fetch(`http://${sidecar.address}/shop${path}`, post)
  },
  async client(url) {
    const althing = await open(url)
    onTestFinished(() => althing.close())
    return (path) => althing.calls.to('shop').fetch(path, post)
  },
}

describe.each(Object.entries(callers))('through the %s', (name, caller) => {
  test('a failing route ejects no instance', async () => {
    const bed = await openHttpTestBed()
    onTestFinished(() => bed[Symbol.asyncDispose]())
    const url = `althing://${bed.server.node.address}`
    const althing = await open(url)
    onTestFinished(() => althing.close())
    for (const id of ['a', 'b']) {
      const server = createServer((request, response) => {
        if (request.url === '/feed') response.end(id)
        else if (name === 'sidecar') response.destroy()
        else response.writeHead(502).end()
      })
      await once(server.listen(0, '127.0.0.1'), 'listening')
      onTestFinished(() => void server.close())
      await althing.discovery.register({
        service: 'shop',
        id,
        address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
      })
    }
    const call = await caller(url)
    const serving = async () => {
      const ids = new Set<string>()
      for (let i = 0; i < 30; i++) ids.add(await (await call('/feed')).text())
      return ids.size
    }
    expect(await serving()).toBe(2)
    for (let i = 0; i < 9; i++) await (await call(`/pay/${i}`)).text()
    expect(await serving()).toBe(2)
  })
})
