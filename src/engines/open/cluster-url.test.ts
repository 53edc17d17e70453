import { expect, test } from 'vitest'
import { parseClusterUrl } from './cluster-url.ts'

test.each([
  ['', {}],
  ['/orders?region=eu', { group: 'orders', region: 'eu' }],
  ['?shards=8', { shards: { name: 'default', count: 8 } }],
  [
    '/?shards=users&by=range&boundaries=10,%C3%A4',
    { shards: { name: 'users', by: 'range', boundaries: ['10', 'ä'] } },
  ],
  ['?shards=users&replication=quorum&w=1', { shards: { name: 'users', replication: 'quorum', w: 1 } }],
])('reads althing://a:1,b:2%s', (rest, place) => {
  expect(parseClusterUrl(`althing://a:1,b:2${rest}`)).toEqual({ endpoints: ['a:1', 'b:2'], ...place })
})

test.each(['?shard=8', '?shards=a&shards=b', '?count=8', '/orders?shards=8', '?shards=a#b', '?__proto__=1'])(
  'refuses althing://a:1%s',
  (rest) => {
    expect(() => parseClusterUrl(`althing://a:1${rest}`)).toThrow(/but must be/)
  },
)
