import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { parseAddress } from '../core/contracts/address.ts'
import type { Connection, Network } from '../core/contracts/world.ts'
import { peerKeyOf } from '../core/peers/peer-key.ts'
import { hasOpenssl, TestAuthority } from './certificates.test-support.ts'
import { clientSecretOf } from './cluster-secret.ts'
import { createNodeWorld } from './node-world.ts'
import { peerPreface } from './peer-security.ts'
import type { TlsOptions } from './tls-options.ts'

const peerKey = peerKeyOf('actors', 'a secret')
const networkOf = (tls?: TlsOptions): Network =>
  createNodeWorld({ dataFolder: '.', logger: { log: () => {} }, tls }).network

async function echoOn(network: Network) {
  const accepted: (string | undefined)[] = []
  const peerKeys = new Map([[peerKey.id, peerKey]])
  const accept = (connection: Connection): void => {
    accepted.push(connection.identity?.peerKeyId)
    connection.handle({ frame: (frame) => connection.send(frame), closed: () => {} })
  }
  const listener = await network.listen('127.0.0.1:0', accept, { peerKeys })
  onTestFinished(() => listener.close())
  return { address: listener.address, accepted, peerKeys }
}

function echoed(connection: Connection, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    connection.handle({ frame: (frame) => resolve(Buffer.from(frame).toString()), closed: reject })
    connection.send(Buffer.from(text))
  })
}

/** A TCP proxy that records both directions. */
async function proxyTo(address: string) {
  const seen: Buffer[] = []
  const callers: net.Socket[] = []
  const server = net.createServer((outer) => {
    const inner = net.connect(parseAddress(address))
    callers.push(outer)
    for (const socket of [outer, inner])
      socket.on('data', (chunk: Buffer) => seen.push(chunk)).on('error', () => {})
    outer.pipe(inner).pipe(outer)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { address: `127.0.0.1:${(server.address() as net.AddressInfo).port}`, seen, callers }
}

function authority(): TestAuthority {
  const folder = mkdtempSync(join(tmpdir(), 'althing-peers-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return new TestAuthority(folder)
}

async function expectBothKinds(tls?: TlsOptions): Promise<void> {
  const { address, accepted } = await echoOn(networkOf(tls))
  expect(await echoed(await networkOf(tls).connect(address, { peerKey }), 'new')).toBe('new')
  expect(await echoed(await networkOf(tls).connect(address), 'old')).toBe('old')
  if (tls !== undefined)
    await expect(networkOf().connect(address)).rejects.toMatchObject({ code: 'unavailable' })
  expect(accepted).toEqual([peerKey.id, undefined])
}

describe('one port serves peers with a key and peers of older releases', () => {
  test('without security', () => expectBothKinds())
  test('with the client secret', () => expectBothKinds({ secret: clientSecretOf('sixteen bytes or more') }))
  test.runIf(hasOpenssl)('with certificates', async () => {
    const ca = authority()
    await expectBothKinds({ caFile: ca.caFile, ...ca.issue('app') })
  })
})

test.runIf(hasOpenssl)('a process without a certificate of its own accepts peers', async () => {
  const network = networkOf({ caFile: authority().caFile })
  const { address } = await echoOn(network)
  expect(await echoed(await network.connect(address, { peerKey }), 'hello')).toBe('hello')
})

test('a wrong, unknown or withdrawn key is refused', async () => {
  const network = networkOf()
  const { address, accepted, peerKeys } = await echoOn(network)
  const other = peerKeyOf('compute', 'a secret')
  for (const key of [{ ...other, id: peerKey.id }, other, peerKey]) {
    if (key === peerKey) peerKeys.clear()
    await expect(network.connect(address, { peerKey: key })).rejects.toMatchObject({ code: 'unavailable' })
  }
  expect(accepted).toEqual([])
})

test('frames are encrypted', async () => {
  const network = networkOf()
  const { address, seen } = await proxyTo((await echoOn(network)).address)
  await echoed(await network.connect(address), 'public')
  await echoed(await network.connect(address, { peerKey }), 'private')
  expect(['public', 'private'].filter((text) => Buffer.concat(seen).includes(text))).toEqual(['public'])
})

test.each([
  ['end', false],
  ['resetAndDestroy', true],
] as const)('a reset differs from an orderly end below TLS: %s', async (how, isError) => {
  const network = networkOf()
  const { address, callers } = await proxyTo((await echoOn(network)).address)
  const connection = await network.connect(address, { peerKey })
  await echoed(connection, 'hello')
  const ended = new Promise((closed) => connection.handle({ frame: () => {}, closed }))
  callers[0]?.[how]()
  expect((await ended) !== undefined).toBe(isError)
})

test('a truncated preface, or garbage after any part of it, ends only that connection', async () => {
  const network = networkOf()
  const { address, accepted } = await echoOn(network)
  for (let length = 0; length <= peerPreface.length; length++)
    for (const rest of ['', 'GET / HTTP/1.1\r\n\r\n']) {
      const socket = net.connect(parseAddress(address)).on('error', () => {})
      socket.resume().end(Buffer.concat([peerPreface.subarray(0, length), Buffer.from(rest)]))
      await new Promise((closed) => socket.once('close', closed))
    }
  await echoed(await network.connect(address, { peerKey }), 'hello')
  expect(accepted).toEqual([peerKey.id])
})

test('the preface and the derivation of keys never change', () => {
  expect([peerPreface.toString('hex'), peerKey.id, Buffer.from(peerKey.bytes).toString('hex')]).toEqual([
    '414c5448494e4702',
    '0cb0a7e01a8bfe23a62dc6f5',
    '10853650053235fa0e6ebffec2047b1965ea0e547d8b463475c3cf7d8672a088',
  ])
})

test('a store on loopback gives no outside address', async () => {
  expect(await networkOf().localHostFor?.(['localhost', '127.0.1.1', '::1', '0.0.0.0'])).toBeUndefined()
})
