import { beforeAll, describe, expect, test } from 'vitest'
import { covering } from '../../../test/levels/level.ts'
import { HashRing } from './hash-ring.ts'
import { jumpHash } from './jump-hash.ts'
import { createKeyHash, type KeyHash } from './key-hash.ts'
import { mixBits } from '../../core/base/mix-bits.ts'
import { Rendezvous } from './rendezvous.ts'

// Whether the keys that people have are spread as evenly as chance and the ring's points allow, over members as people name them.

const keysPerKind = 4_000
const memberCounts = [2, 3, 5, 10, 32, 100]
/** By so many standard deviations no share of some hundred thousand is off by chance, also where a member has only forty keys. */
const deviationsMax = 6

const hex = (value: number | bigint, digits: number): string => value.toString(16).padStart(digits, '0')
/** As good as random, and always the same. */
const noise = (i: number, digits: number): string =>
  Array.from({ length: Math.ceil(digits / 8) }, (_, part) => hex(mixBits(i * 31 + part) >>> 0, 8))
    .join('')
    .slice(0, digits)
const uuid = (digits: string): string => digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
const firstNames = ['anna', 'bob', 'carol', 'dave', 'erin', 'frank', 'li', 'maria', 'noah', 'olga']
const startMs = 1_790_000_000_000

const keyKinds: Readonly<Record<string, (i: number) => string>> = {
  'numbers from 1': (i) => String(i + 1),
  'every hundredth number': (i) => String(100 * i),
  'numbers with zeros in front': (i) => String(i).padStart(8, '0'),
  'long numbers with zeros in front': (i) => String(i).padStart(20, '0'),
  'a word and a number': (i) => `user-${i}`,
  'clients of the gateway': (i) => `address:10.0.${i >> 8}.${i & 255}`,
  'tenants and documents': (i) => `tenant-${i % 50}/doc-${Math.floor(i / 50)}`,
  'UUID version 1': (i) => `${hex(0x4c232ab0 + 10_000 * i, 8)}-9414-11ec-9a2b-0242ac120002`,
  'UUID version 4': (i) => uuid(`${noise(i, 12)}4${noise(i + 1e6, 3)}a${noise(i + 2e6, 15)}`),
  'UUID version 7': (i) => uuid(`${hex(startMs + i, 12)}7${noise(i, 3)}8${noise(i + 1e6, 15)}`),
  'UUID version 7 of one millisecond': (i) => uuid(`${hex(startMs, 12)}7${hex(i, 3)}8${noise(0, 15)}`),
  snowflakes: (i) => String((BigInt(startMs + 7 * i) << 22n) + (5n << 12n)),
  'snowflakes of few milliseconds': (i) => String((BigInt(startMs + (i >> 10)) << 22n) + BigInt(i & 1_023)),
  ObjectIds: (i) => `${hex(1_790_000_000 + (i >> 4), 8)}a1b2c3d4e5${hex(0x1a2b3c + i, 6)}`,
  'email addresses': (i) => `${firstNames[i % 10]}.smith${Math.floor(i / 10)}@example.com`,
  'IPv4 addresses': (i) => `10.0.${i >> 8}.${i & 255}`,
  'IPv6 addresses': (i) => `2001:db8::${hex(i + 1, 1)}`,
  'IPv6 networks': (i) => `2001:db8:${hex(i + 1, 1)}::1`,
  'hosts and ports': (i) => `10.0.${i >> 8}.${i & 255}:8080`,
  'ports of a host': (i) => `127.0.0.1:${1_024 + i}`,
  paths: (i) => `/users/${i}/orders`,
  URLs: (i) => `https://shop.example.com/products/${i}?page=1`,
  'long URLs': (i) => `https://shop.example.com/${'category/'.repeat(12)}products/${i}?page=1&sort=price`,
  hours: (i) => new Date(startMs + i * 3_600_000).toISOString(),
  'single characters': (i) => String.fromCodePoint(0x4e00 + i),
  'names in other letters': (i) => `用户 Zoë ${i}`,
}

const memberKinds: Readonly<Record<string, (i: number) => string>> = {
  'shop-1': (i) => `shop-${i + 1}`,
  '10.0.0.1:8080': (i) => `10.0.0.${i + 1}:8080`,
  '127.0.0.1:8080': (i) => `127.0.0.1:${8_080 + i}`,
  'checkout-7d9f8b6c5-x2x9z': (i) => `checkout-7d9f8b6c5-${noise(i, 5)}`,
  'web-0.web.default.svc': (i) => `web-${i}.web.default.svc`,
  '3f9ac1d27be04586': (i) => noise(i, 16),
}

const kinds = Object.entries(keyKinds).map(([kind, keyOf]) => ({
  kind,
  keys: Array.from({ length: keysPerKind }, (_, i) => keyOf(i)),
}))

let hash: KeyHash
beforeAll(async () => {
  hash = await createKeyHash()
})

/**
 * The largest count, in standard deviations above the mean. A key falls to one of n members with 1/n, so their counts vary by chance (binomially); and the
 * part of the ring that v points own varies by one part in the square root of v.
 */
function deviations(owners: readonly unknown[], members: number, points: number): number {
  const counts = new Map<unknown, number>()
  for (const owner of owners) counts.set(owner, (counts.get(owner) ?? 0) + 1)
  const mean = owners.length / members
  const byChance = mean * (1 - 1 / members)
  const byPoints = (mean * mean * (1 - 1 / members)) / points
  return (Math.max(...counts.values()) - mean) / Math.sqrt(byChance + byPoints)
}

/** The kinds of keys of which somebody has too many. */
function uneven(
  ownerOf: (key: string) => unknown,
  members: number,
  points = Number.POSITIVE_INFINITY,
): string[] {
  return kinds.flatMap(({ kind, keys }) => {
    const found = deviations(keys.map(ownerOf), members, points)
    return found < deviationsMax ? [] : [`${kind}, ${members} members: ${found.toFixed(1)}`]
  })
}

test('the keys of each kind differ', () => {
  for (const { kind, keys } of kinds) expect([kind, new Set(keys).size]).toEqual([kind, keysPerKind])
})

describe.each(covering(Object.entries(memberKinds), (_, index) => index < 2))(
  'keys of every kind are spread evenly over members such as %s',
  (_example, nameOf) => {
    const members = (count: number): string[] => Array.from({ length: count }, (_, i) => nameOf(i))

    test.each([150, 2_000])('by a ring of %i points a member', (virtualNodes) => {
      for (const count of memberCounts) {
        const ring = new HashRing(hash, { virtualNodes })
        for (const member of members(count)) ring.add(member)
        expect(uneven((key) => ring.owner(key), count, virtualNodes)).toEqual([])
      }
    })

    test('by rendezvous hashing', () => {
      for (const count of memberCounts.filter((each) => each < 100)) {
        const rendezvous = new Rendezvous(hash)
        for (const member of members(count)) rendezvous.add(member)
        expect(uneven((key) => rendezvous.owner(key), count)).toEqual([])
      }
    })
  },
)

test('keys of every kind are spread evenly by jump hashing', () => {
  for (const count of memberCounts) expect(uneven((key) => jumpHash(hash(key), count), count)).toEqual([])
})
