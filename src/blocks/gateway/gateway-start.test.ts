import { expect, test, vi } from 'vitest'
import type { HttpProxyHost } from '../../core/contracts/http.ts'
import { open } from '../althing.ts'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import { createGateway, type GatewayOptions } from './gateway.ts'

const listen = '127.0.0.1:0'

async function start(options: object): Promise<void> {
  await using althing = await open('memory:')
  const parts = { world: althing.world, http: new NodeHttpProxyHost(), directory: althing.discovery }
  await (await createGateway(parts, { listen, ...options } as GatewayOptions)).close()
}

test.each([
  { service: 'shop', userOf: 'x-user' },
  { service: 'shop', priorityOf: 'high' },
  { service: 'shop', trustedProxies: [null] },
  { routes: 'rules.json' },
])('%j is refused at the start', async (options) => {
  await expect(start(options)).rejects.toMatchObject({ code: 'invalid-argument' })
})

test('a gateway takes 2,000 rules, and no more', async () => {
  const routes = Array.from({ length: 2_001 }, (_, i) => ({ service: 'shop', path: `/${i}` }))
  await start({ routes: routes.slice(1) })
  await expect(start({ routes })).rejects.toMatchObject({ code: 'too-large' })
})

test('a gateway that cannot start frees its address', async () => {
  const althing = await open('memory:')
  const { world, discovery: directory } = althing
  await althing.close()
  const close = vi.fn()
  const http = { listen: async () => ({ close }) } as unknown as HttpProxyHost
  await expect(createGateway({ world, http, directory }, { listen, service: 'shop' })).rejects.toMatchObject({
    code: 'closed',
  })
  expect(close).toHaveBeenCalledOnce()
})
