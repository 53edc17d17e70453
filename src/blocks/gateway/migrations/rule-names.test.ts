import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../althing.ts'
import { NodeHttpProxyHost } from '../adapters/http-proxy.ts'
import { createGateway, type RoutedGatewayOptions } from '../gateway.ts'
import { gatewayRules } from '../rules/gateway-rule-schema.ts'
import type { GatewayRule } from '../rules/gateway-rule.ts'

const by = { author: 'ada' }

async function opened() {
  const althing = await open('memory:', { accept: ['durable'] })
  onTestFinished(() => althing.close())
  const gatewayWith = async (routes: RoutedGatewayOptions['routes']) => {
    const parts = { world: althing.world, http: new NodeHttpProxyHost(), directory: althing.discovery }
    const gateway = await createGateway(parts, { listen: '127.0.0.1:0', routes })
    onTestFinished(() => gateway.close())
    return gateway
  }
  return { config: althing.config, gatewayWith }
}

test('rules stored under former names stay writable, and are read under the current ones', async () => {
  const { config } = await opened()
  const routes = [{ service: 'shop', attemptsMax: 2, maxAttempts: 5, ejectForMax: '9s', maxTunnels: 7 }]
  await config.set('edge', { routes }, by)
  await config.setSchema('edge', gatewayRules, by)
  await config.set('edge', { routes: [...routes, { service: 'blog', path: '/blog' }] }, by)
  const reader = config.open('edge', { schema: gatewayRules })
  await reader.ready
  expect(reader.get('routes')).toEqual([
    { service: 'shop', maxAttempts: 2, maxEjectFor: '9s', maxTunnels: 7 },
    { service: 'blog', path: '/blog' },
  ])
})

test('a wrong value under a former name is refused', async () => {
  const checked = await gatewayRules['~standard'].validate({ routes: [{ service: 'shop', attemptsMax: 99 }] })
  expect(checked.issues?.[0]?.message).toContain('maxAttempts is 99')
})

test('a gateway follows former names in a configuration without a schema', async () => {
  const { config, gatewayWith } = await opened()
  await config.set('edge', { routes: [{ service: 'shop', requestsMax: 3 }] }, by)
  const gateway = await gatewayWith(config.open('edge'))
  expect(gateway.why({ userId: 'ada' }).service).toBe('shop')
})

test('rules in code refuse a former name', async () => {
  const { gatewayWith } = await opened()
  await expect(gatewayWith([{ service: 'shop', requestsMax: 3 } as GatewayRule])).rejects.toThrow(
    'requestsMax',
  )
})
