import { Cluster, Redis } from 'ioredis'
import { expect, test } from 'vitest'
import { checkOptions } from './options.ts'
import { serverHostsOf } from './server-hosts.ts'

const lazy = { lazyConnect: true }

test.each<[string, () => object, string[]]>([
  ['a URL', () => ({ url: 'redis://a:1,[::2]:2' }), ['a', '::2']],
  ['Sentinels', () => ({ config: { name: 'm', sentinels: [{ host: 'a', port: 1 }] } }), ['a']],
  ['a socket', () => ({ config: { path: 'redis.sock' } }), []],
  ['a client', () => ({ client: new Redis('redis://a:1', lazy) }), ['a']],
  [
    'a Cluster',
    () => ({ client: new Cluster([{ host: 'a' }, 'b:1', 'redis://c', 1], lazy) }),
    ['a', 'b', 'c'],
  ],
])('the hosts of %s', (_, options, hosts) => {
  expect(serverHostsOf(checkOptions(options()))).toEqual(hosts)
})
