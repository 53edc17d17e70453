import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { prefixRange } from '../../core/base/bytes.ts'
import { hasOpenssl, TestAuthority } from '../../world/certificates.test-support.ts'
import { rootPassword } from '../endpoints/endpoint-fixture.test-support.ts'
import { addWatchModes, watcherTypes } from './records.ts'
import { dial, openBed, longWait, sayWord, WireClient } from './wire-client.test-support.ts'

const { persistent, recursive } = addWatchModes
const noWatches = { data: [], exist: [], child: [], persistent: [], recursive: [] }

async function twoClients(options: Parameters<typeof openBed>[0] = {}) {
  const bed = await openBed(options)
  const [watcher, writer] = await Promise.all([WireClient.open(dial(bed)), WireClient.open(dial(bed))])
  return { bed, watcher, writer }
}

describe('the requests of a session', () => {
  test('run in order at a follower, read their own writes, and follow the events of what they show', async () => {
    const bed = await openBed({ nodes: 3 })
    const leader = await bed.leader()
    const client = await WireClient.open(dial(bed, (leader + 1) % 3))
    const other = await WireClient.open(dial(bed, leader))
    await client.create('/a')
    const rounds = Array.from({ length: 30 }, (_, index) => String(index))
    const reads = rounds.map((round) => (void client.set('/a', round), client.get('/a', true)))
    expect(await Promise.all(reads)).toEqual(rounds)
    expect(client.heard.slice(3, 6)).toEqual(['dataChanged /a', 'setData', 'getData'])

    for (const round of rounds) {
      client.heard.length = 0
      void other.set('/a', `other ${round}`)
      while ((await client.get('/a')) !== `other ${round}`);
      expect(client.heard.slice(0, -1)).toContain('dataChanged /a')
      await client.get('/a', true)
    }
  })

  test('share commits when they are pipelined, and each still has its own outcome and event', async () => {
    const { watcher, writer } = await twoClients()
    await watcher.call('addWatch', { path: '/', mode: recursive })
    const paths = Array.from({ length: 200 }, (_, index) => `/n${(index * 37) % 200}`)
    const created = await Promise.all(paths.map((path) => writer.create(path)))
    expect(created.map(({ body }) => body?.path)).toEqual(paths)
    expect(new Set(created.map(({ zxid }) => zxid)).size).toBeLessThan(50)
    expect(await watcher.news()).toEqual(paths.map((path) => `created ${path}`))

    for (const hasRefusal of [false, true]) {
      const { body } = await writer.set('/n1', '')
      const version = body?.stat.version ?? 0
      writer.socket.cork()
      const calls = [
        writer.set('/n1', 'a', version),
        writer.set('/n1', 'b', hasRefusal ? version : version + 1),
        writer.set('/n1', 'c'),
      ]
      const rest = [writer.delete('/n0'), writer.create('/n0')]
      writer.socket.uncork()
      const outcomes = (await Promise.all(calls)).map(({ error, body }) =>
        body ? body.stat.version - version : error,
      )
      expect(outcomes).toEqual(hasRefusal ? [1, 'badVersion', 2] : [1, 2, 3])
      await Promise.all(rest)
      const changes = Array<string>(hasRefusal ? 3 : 4).fill('dataChanged /n1')
      expect(await watcher.news()).toEqual([...changes, 'deleted /n0', 'created /n0'])
    }
  })

  test("are refused with ZooKeeper's codes, and a bad frame costs only its connection", async () => {
    const { bed, watcher: client, writer } = await twoClients()
    const reconfig = await client.call('reconfig', { joining: '', leaving: '3', members: '', from: -1 })
    expect(reconfig.error).toBe('unimplemented')
    expect((await client.call('ping', {}, 77)).error).toBe('unimplemented')
    for (const bad of [
      { path: '/', mode: 9 },
      { path: 'relative', mode: 0 },
      { path: '/a//b', mode: 1 },
    ])
      expect((await client.call('addWatch', bad)).error).toBe('badArguments')
    expect((await client.call('sasl', { token: null })).error).toBe('authFailed')
    await client.closed
    for (const bytes of ['ffffffff', '7fffffff', '00000003010203', '0000000c000000010000000400ffffff']) {
      const bad = await WireClient.open(dial(bed))
      bad.socket.write(Buffer.from(bytes, 'hex'))
      await bad.closed
    }
    expect((await writer.create('/a')).error).toBe('ok')
  })

  test('wait while the client does not read, and cannot ask for an answer without bound', async () => {
    const { bed, watcher: slow, writer } = await twoClients()
    await writer.create('/big')
    await writer.set('/big', 'x'.repeat(1_000_000))
    const step = { op: 'getData', body: { path: '/big', watch: false } } as const
    expect((await writer.call('multiRead', [step, step])).body).toHaveLength(2)
    expect((await writer.call('multiRead', Array<typeof step>(20_000).fill(step))).error).toBe('badArguments')
    await sayWord(bed, 'srst')
    slow.socket.pause()
    const reads = Array.from({ length: 60 }, () => slow.get('/big').then(({ length }) => length))
    const answered = async (): Promise<number> => Number(/Sent: (\d+)/.exec(await sayWord(bed, 'srvr'))?.[1])
    await vi.waitFor(async () => expect(await answered()).toBeGreaterThan(1), longWait)
    await writer.news()
    expect(await answered()).toBeLessThan(50)
    slow.socket.resume()
    expect(new Set(await Promise.all(reads))).toEqual(new Set([1_000_000]))
  })
})

describe('watches', () => {
  test('fire once, or until they are removed, with one event for each change', async () => {
    const { watcher, writer } = await twoClients()
    await watcher.call('exists', { path: '/a', watch: true })
    await watcher.get('/missing', true)
    await watcher.call('getChildren', { path: '/', watch: true })
    await writer.create('/a')
    await writer.set('/a', '1')
    await writer.create('/missing')
    expect(await watcher.news()).toEqual(['created /a', 'childrenChanged /'])

    await watcher.get('/a', true)
    await watcher.call('addWatch', { path: '/a', mode: persistent })
    await watcher.call('addWatch', { path: '/', mode: recursive })
    await writer.set('/a', '2')
    await writer.create('/a/b', 1)
    await writer.call('closeSession', {})
    const below = (type: string): string[] => [`${type} /a/b`, 'childrenChanged /a']
    expect(await watcher.news()).toEqual(['dataChanged /a', ...below('created'), ...below('deleted')])

    const find = async (op: 'checkWatches' | 'removeWatches', path: string, type: number): Promise<string> =>
      (await watcher.call(op, { path, type })).error
    expect(await find('checkWatches', '/a', watcherTypes.data)).toBe('noWatcher')
    expect(await find('checkWatches', '/a', watcherTypes.persistent)).toBe('ok')
    expect(await find('removeWatches', '/a', watcherTypes.any)).toBe('ok')
    expect(await find('removeWatches', '/', watcherTypes.recursive)).toBe('ok')
    await watcher.delete('/a')
    expect(await watcher.news()).toEqual([])
  })

  test.for([false, true])('tell a returning client what it missed (compacted: %s)', async (isCompacted) => {
    const { bed, watcher: before, writer } = await twoClients()
    for (const path of ['/same', '/set', '/gone', '/parent', '/tree', '/one']) await before.create(path)
    before.socket.destroy()
    await writer.set('/set', '1')
    await writer.delete('/gone')
    for (const path of ['/new', '/brief', '/parent/child', '/tree/a']) await writer.create(path)
    await writer.delete('/brief')
    await writer.delete('/tree/a')
    const { zxid } = await writer.set('/one', '1')
    if (isCompacted) await bed.store.compact(zxid)

    const back = await WireClient.open(dial(bed), before.resumption)
    const answer = await back.call('setWatches2', {
      relativeZxid: before.lastZxid,
      data: ['/same', '/set', '/gone'],
      exist: ['/new', '/brief', '/later'],
      child: ['/same', '/gone', '/parent'],
      persistent: ['/one'],
      recursive: ['/tree'],
    })
    expect(answer.zxid).toBe(before.lastZxid)
    const byState = ['created /new', 'dataChanged /set', 'deleted /gone', 'childrenChanged /parent']
    const byHistory = ['created /brief', 'created /tree/a', 'deleted /tree/a', 'dataChanged /one']
    expect((await back.news()).sort()).toEqual([...byState, ...(isCompacted ? [] : byHistory)].sort())
    for (const path of ['/set', '/same', '/one']) await writer.set(path, '2')
    for (const path of ['/later', '/tree/b']) await writer.create(path)
    expect(await back.news()).toEqual([
      'dataChanged /same',
      'dataChanged /one',
      'created /later',
      'created /tree/b',
    ])
  })

  test('are replayed over a long history while writes go on, each change once and in order', async () => {
    const { bed, watcher, writer } = await twoClients()
    const { zxid: relativeZxid } = await writer.create('/first')
    const put = { op: 'put', key: 'other', value: new Uint8Array(0) } as const
    for (let round = 0; round < 5; round++)
      await Promise.all(Array.from({ length: 500 }, () => bed.store.txn({ then: [put] })))
    const paths = Array.from({ length: 20 }, (_, index) => `/n${index}`)
    for (const [index, path] of paths.entries()) {
      if (index === 5) void watcher.call('setWatches2', { ...noWatches, relativeZxid, recursive: ['/'] })
      await writer.create(path)
    }
    expect(await watcher.news()).toEqual(paths.map((path) => `created ${path}`))
  })

  test('tell nothing of nodes whose ACL keeps the client out', async () => {
    const { watcher, writer } = await twoClients()
    await watcher.call('addWatch', { path: '/', mode: recursive })
    await writer.auth('digest', 'ada:secret')
    const own = [{ perms: 31, scheme: 'auth', id: '' }]
    await writer.create('/private', 0, own)
    await writer.create('/private/name', 0, own)
    await writer.delete('/private/name')
    await writer.create('/public')
    expect(await watcher.news()).toEqual(['created /public'])
    expect((await watcher.call('addWatch', { path: '/private', mode: persistent })).error).toBe('noAuth')
  })
})

describe('with access control', () => {
  test.skipIf(!hasOpenssl)('a certificate signs its client in', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'althing-certificates-'))
    onTestFinished(() => rm(folder, { recursive: true }))
    const authority = new TestAuthority(folder)
    const { caFile } = authority
    const endpointTls = { ...authority.issue('node'), caFile }
    const bed = await openBed({
      hasAccessControl: true,
      server: { endpointTls },
    })
    await bed.addUser('ann', undefined, [{ rights: ['read', 'write'], ...prefixRange('/althing/tree/') }])
    const outcomes = []
    for (const { certFile, keyFile } of [authority.issue('ann'), authority.issue('bob')]) {
      const [ca, cert, key] = await Promise.all([caFile, certFile, keyFile].map((file) => readFile(file)))
      const socket = connectTls({ socket: dial(bed), host: '127.0.0.1', ca, cert, key })
      socket.on('error', () => {})
      outcomes.push((await (await WireClient.open(socket)).create('/n-', 2)).error)
    }
    expect(outcomes).toEqual(['ok', 'noAuth'])
  })

  test('a client has no rights until it signs in, and loses its connection with them', async () => {
    const { bed, watcher: ann, writer: root } = await twoClients({ hasAccessControl: true })
    await bed.addUser('ann', 'a:b long enough', [
      { rights: ['read'], ...prefixRange('/althing/tree/nodes/01/open') },
    ])
    expect(await root.auth('token', bed.rootToken as string)).toBe('ok')
    const { zxid: relativeZxid } = await root.create('/first')
    await root.create('/secret')
    await root.create('/open')
    expect([await ann.get('/open'), (await ann.create('/x')).error]).toEqual(['noAuth', 'noAuth'])
    const watches = { ...noWatches, relativeZxid, data: ['/secret', '/none'], recursive: ['/'] }
    expect((await ann.call('setWatches2', watches)).error).toBe('noAuth')

    expect(await ann.auth('digest', 'ann:a:b long enough')).toBe('ok')
    expect((await ann.call('whoAmI', {})).body?.identities).toContainEqual({ scheme: 'digest', user: 'ann' })
    expect([await ann.get('/open'), await ann.get('/secret')]).toEqual(['', 'noAuth'])
    expect((await ann.set('/open', 'x')).error).toBe('noAuth')
    await ann.call('setWatches2', watches)
    await root.set('/secret', '1')
    await root.set('/open', '1')
    expect(await ann.news()).toEqual(['created /open', 'dataChanged /open'])
    await bed.operate('access.user.remove', { name: 'ann' })
    await ann.closed

    for (const [scheme, secret] of [
      ['digest', 'root:wrong'],
      ['token', 'wrong'],
      ['other', `root:${rootPassword}`],
    ] as const) {
      const stranger = await WireClient.open(dial(bed))
      expect(await stranger.auth(scheme, secret)).toBe('authFailed')
      await stranger.closed
    }
    for (const word of ['cons', 'srst', 'dump', 'wchp'])
      expect(await sayWord(bed, word)).toContain('is not executed')
    expect(await sayWord(bed, 'stat')).not.toContain('127.0.0.1')
  })
})

test('four-letter words give real figures', async () => {
  const { bed, watcher, writer } = await twoClients()
  await writer.create('/a', 1)
  const { zxid } = await writer.create('/b')
  await watcher.get('/a', true)
  const shown = {
    ruok: 'imok',
    isro: 'rw',
    srvr: `Received: 3\nSent: 3\nConnections: \\d+\nOutstanding: 0\nZxid: 0x${zxid.toString(16)}\nMode: standalone\nNode count: 2\n`,
    mntr: 'zk_znode_count\t2\nzk_watch_count\t1\nzk_ephemerals_count\t1\nzk_global_sessions\t2\n',
    wchs: '1 connections watching 1 paths\nTotal watches:1',
    cons: `recved=2,sent=2,sid=0x${writer.welcome?.sessionId.toString(16)},`,
    conf: `clientPort=${bed.address('zookeeper').split(':')[1]}\n`,
    envi: 'zookeeper.version=3\\.9\\.',
    srst: 'Server stats reset',
    stat: 'Clients:\n /127[^]*Received: 0\n',
    'GET ': '^$',
  }
  for (const [word, pattern] of Object.entries(shown))
    expect(await sayWord(bed, word)).toMatch(new RegExp(pattern))
})
