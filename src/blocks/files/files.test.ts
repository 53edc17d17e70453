import { describe, expect, test } from 'vitest'
import { prefixRange } from '../../core/base/bytes.ts'
import type { BlobBody, PutBlobOptions } from '../../core/contracts/blobs.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Store, TxnRequest } from '../../core/contracts/store.ts'
import { aborted, eventually, failureOf, keysUnder, sleep } from '../../core/block/test-bed.test-support.ts'
import { BlobFolder } from './adapters/folder/blob-folder.ts'
import { versionBytes } from '../../core/model/store-size.ts'
import { fileKeys } from './file-keys.ts'
import { type FileBed, patterned, replacing, withFiles } from './files.test-support.ts'
import { openLocalStore } from '../open-stores.ts'

const refused = (reason: string) => ({ code: 'conflict', outcome: 'none', details: { reason } })
const overQuota = { code: 'no-space', outcome: 'none', details: { reason: 'quota' } }
const numbers = (count: number) => Array.from({ length: count }, (_, i) => i)
const putsUnder = (kind: string) => (request: TxnRequest) =>
  request.then?.some((each) => each.op === 'put' && each.key.startsWith(`/althing/files/${kind}/`)) === true

/** Holds up the first call that passes it. */
function createGate() {
  const [reached, opened] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let isFirst = true
  const pass = async (): Promise<void> => {
    if (!isFirst) return
    isFirst = false
    reached.resolve()
    await opened.promise
  }
  return { reached: reached.promise, open: () => opened.resolve(), pass }
}

/** A store on which the first such transaction waits. */
function pausedAt(store: Store, isIt: (request: TxnRequest) => boolean) {
  const gate = createGate()
  const txn: Store['txn'] = async (request, options) => {
    if (isIt(request)) await gate.pass()
    return await store.txn(request, options)
  }
  return { ...gate, store: replacing(store, { txn }) }
}

async function endAllLeases(store: Store): Promise<void> {
  for (const { lease } of await store.leases()) await store.revokeLease(lease)
}

async function revisionOf(store: Store): Promise<number> {
  return (await store.range({ key: 'any' })).revision
}

async function* chunks<T>(...items: T[]): AsyncGenerator<T> {
  yield* items
}

test('text reads as it was saved on Windows', () =>
  withFiles(async ({ files }) => {
    const text = 'name;größe\r\n文件;1\r\n'
    const utf16 = () => Buffer.from(`\ufeff${text}`, 'utf16le')
    for (const saved of [Buffer.from(`\ufeff${text}`), utf16(), utf16().swap16()]) {
      await files.write('/a.csv', saved)
      expect(await files.readText('/a.csv')).toBe(text)
    }
    await files.write('/a.csv', 'a\ufeffb')
    expect(await files.readText('/a.csv', { offset: 1 })).toBe('\ufeffb')
  }))

describe('names', () => {
  test('stay as given in any script, and are listed in pages', () =>
    withFiles(async ({ files }) => {
      const names = [' a b ', '%2F', 'A', 'a', 'e\u0301', 'é', 'שלום', '文件', '\ufeffx', '😀']
      await Promise.all(names.map((name) => files.write(`/目录/${name}`, name, { parents: true })))
      const first = await files.list('/目录', { limit: 7 })
      const second = await files.list('/目录', { after: first.next })
      expect([...first.entries, ...second.entries].map(({ name }) => name)).toEqual(names)
      expect(second.next).toBeUndefined()
      for (const name of names) expect(Buffer.from(await files.read(`/目录/${name}`)).toString()).toBe(name)
    }))

  test('bad arguments are refused before anything changes', () =>
    withFiles(async ({ files, store }) => {
      const paths = [
        'a',
        '/',
        '/a/',
        '/a//b',
        '/a/../b',
        '/a\0',
        '/\ud800',
        `/${'x'.repeat(256)}`,
        '/a'.repeat(33),
      ]
      const calls = [
        ...paths.map((path) => files.write(path, '')),
        files.write('/a', 7 as never),
        files.write('/a', chunks(7 as never)),
        files.write('/a', '', { flag: 'wx' } as never),
        files.read('/a', { offset: -1 }),
        files.list('/', { limit: 0 }),
        files.remove('/a', { recursive: 'yes' as never }),
        files.rename('/a', '/a/b'),
        files.setQuota('/', { bytes: 'much' }),
        files.setQuota('/', { files: 3 } as never),
        files.openWriter('/a', { ttl: 1 }),
      ]
      for (const failure of await Promise.all(calls.map(failureOf)))
        expect(failure).toMatchObject({ code: 'invalid-argument', details: { field: expect.any(String) } })
      expect(await keysUnder(store, '/althing/')).toEqual([])
    }))

  test('a directory of any size is renamed by one small transaction', () =>
    withFiles(async ({ files, another, store }) => {
      await Promise.all(numbers(200).map((i) => files.write(`/a/${i % 5}/${i}`, '', { parents: true })))
      const written: number[] = []
      const txn: Store['txn'] = (request, options) => {
        written.push(request.then?.filter(({ op }) => op !== 'range').length ?? 0)
        return store.txn(request, options)
      }
      await another({ store: replacing(store, { txn }) }).rename('/a', '/b')
      expect(written.filter((count) => count > 0)).toEqual([2])
      expect([await files.stat('/a/0/0'), await files.usage('/b')]).toEqual([
        undefined,
        { bytes: 0, names: 205 },
      ])
    }))

  test('two renames at once make no cycle', () =>
    withFiles(async ({ files, another, store }) => {
      await Promise.all([files.mkdir('/a'), files.mkdir('/b')])
      const slow = pausedAt(store, putsUnder('n'))
      const late = failureOf(another(slow).rename('/a', '/b/a'))
      await slow.reached
      await files.rename('/b', '/a/b')
      slow.open()
      expect(await late).toMatchObject({ code: 'not-found' })
      expect(await files.stat('/a/b')).toMatchObject({ kind: 'directory' })
    }))

  test('a directory that gets a file while it is being removed stays', () =>
    withFiles(async ({ files, another, store }) => {
      await files.mkdir('/a')
      const slow = pausedAt(store, putsUnder('g'))
      const late = failureOf(another(slow).remove('/a'))
      await slow.reached
      await files.write('/a/new', 'text')
      slow.open()
      expect(await late).toMatchObject(refused('not-empty'))
    }))
})

describe('writes and reads', () => {
  test('small files share a blob and a transaction', () =>
    withFiles(async ({ another, store, sizes }) => {
      const files = another({ blockSize: '1MiB' })
      await files.write('/first', '1')
      const before = await revisionOf(store)
      await Promise.all(numbers(240).map((i) => files.write(`/${i}`, patterned(10, i))))
      expect([(await revisionOf(store)) - before, await sizes()]).toEqual([2, [1, 1_200, 1_200]])
      expect(await files.read('/200', { offset: 2, length: 5 })).toEqual(patterned(10, 200).slice(2, 7))
    }))

  test('small files that are read together share a request, and not a fault', () =>
    withFiles(async ({ files, blobs, another }) => {
      const contents = Array.from({ length: 20 }, (_, i) => patterned(10 + i, i))
      await Promise.all(contents.map((content, i) => files.write(`/${i}`, content)))
      const asked: unknown[] = []
      let isDamaged = false
      const reader = another(undefined, {
        get: async (key, options) => {
          asked.push(options)
          if (isDamaged && options?.offset === 0) throw new AlthingError('corrupt', 'a flipped bit')
          return await blobs.get(key, options)
        },
      })
      const readAll = () =>
        Promise.all(contents.map((_, i) => reader.read(`/${i}`).catch(({ code }) => code)))
      await reader.read('/0')
      asked.length = 0
      expect(await readAll()).toEqual(contents)
      expect(asked.length).toBeLessThan(5)
      const parts = await Promise.all([3, 3, 7].map((i) => reader.read(`/${i}`, { offset: 2, length: 5 })))
      expect(parts).toEqual([3, 3, 7].map((i) => contents[i]?.slice(2, 7)))
      isDamaged = true
      const found = await readAll()
      expect(found).toContain('corrupt')
      expect(
        found.filter((each, i) => Buffer.from(each).equals(contents[i] as Uint8Array)).length,
      ).toBeGreaterThan(15)
    }))

  test('streams go in and out no faster than they are taken', () =>
    withFiles(async ({ another, blobs }) => {
      const count = { made: 0, puts: 0, gets: 0, aheadMax: 0 }
      const put = (key: string, body: BlobBody) => blobs.put(key, body).finally(() => count.puts++)
      const get: typeof blobs.get = (key, options) => blobs.get(key, options).finally(() => count.gets++)
      const files = another({}, { put, get })
      async function* reusingItsBuffer(): AsyncGenerator<Uint8Array> {
        const buffer = new Uint8Array(32)
        for (; count.made < 2_048; count.made += 32) {
          count.aheadMax = Math.max(count.aheadMax, count.made - count.puts * 256)
          buffer.set(patterned(2_048).subarray(count.made, count.made + 32))
          yield buffer
        }
      }
      await files.write('/a', reusingItsBuffer())
      for await (const chunk of (await files.stream('/a')).body) if (chunk.length > 0) break
      expect(count).toMatchObject({ puts: 8, gets: 1 })
      expect(count.aheadMax).toBeLessThanOrEqual(256)
      expect(await files.read('/a')).toEqual(patterned(2_048))
    }))

  test('a stream of text may end a chunk in the middle of a character', () =>
    withFiles(async ({ files }) => {
      await files.write('/a', chunks('a\ud83d', '', '\ude00b'))
      expect(await files.readText('/a')).toBe('a😀b')
    }))

  test('a stream that throws changes nothing, and leaves no blob', () =>
    withFiles(async ({ files, sizes, world }) => {
      await files.write('/a', 'old')
      const broken = new Error('broken')
      async function* breaking(): AsyncGenerator<Uint8Array> {
        yield patterned(600)
        throw broken
      }
      expect(await failureOf(files.write('/a', breaking()))).toBe(broken)
      expect(await files.readText('/a')).toBe('old')
      await eventually(world, async () => expect(await sizes()).toEqual([3]))
    }))

  test('of conditional writes with one etag, one succeeds', () =>
    withFiles(async ({ files, another }) => {
      const { etag } = await files.write('/a', 'old', { ifAbsent: true })
      const writers = [files, files, another(), another()]
      const failures = await Promise.all(
        writers.map((each, i) => failureOf(each.write('/a', `${i}`, { ifMatch: etag }))),
      )
      expect(failures.filter(Boolean)).toMatchObject(numbers(3).map(() => refused('changed')))
      expect(await files.readText('/a')).toBe(`${failures.indexOf(undefined)}`)
    }))

  test('many appends end up in few blobs', () =>
    withFiles(async ({ another, sizes }) => {
      const files = another({ blockSize: '1MiB' })
      for (const i of numbers(60)) await files.append('/log', `${i},`)
      await files.collect()
      expect(await files.readText('/log')).toBe(`${numbers(60).join()},`)
      expect((await sizes()).length).toBeLessThan(12)
    }))

  test('a reader keeps its version while deleted bytes are kept, and is told afterwards', () =>
    withFiles(async ({ another, world }) => {
      const files = another({ keepDeletedFor: '10s' })
      await files.write('/a', patterned(600))
      const [early, late] = [await files.stream('/a'), await files.stream('/a')]
      const copy = (body: AsyncIterable<Uint8Array>) => files.write('/copy', body)
      await files.write('/a', 'new')
      await files.collect()
      await copy(early.body)
      expect(await files.read('/copy')).toEqual(patterned(600))
      await sleep(world, 11_000)
      await files.collect()
      expect(await failureOf(copy(late.body))).toMatchObject(refused('changed'))
    }))

  test('a commit whose answer is lost keeps its bytes', () =>
    withFiles(async ({ files, another, store, world }) => {
      const txn: Store['txn'] = async (request, options) => {
        const reply = await store.txn(request, options)
        if (putsUnder('b')(request))
          throw new AlthingError('unavailable', 'no answer', { outcome: 'unknown' })
        return reply
      }
      const unlucky = another({ store: replacing(store, { txn }) })
      for (const length of [9, 600]) {
        expect(await failureOf(unlucky.write('/a', patterned(length)))).toMatchObject({ outcome: 'unknown' })
        await sleep(world, 100)
        await files.collect()
        expect(await files.read('/a')).toEqual(patterned(length))
      }
    }))
})

describe('quotas', () => {
  test('hold under concurrent writers', () =>
    withFiles(async ({ files, another }) => {
      await files.mkdir('/a/b', { parents: true })
      await files.setQuota('/', { names: 100 })
      await files.setQuota('/a', { bytes: 1_000 })
      const programs = [files, another(), another()]
      const writes = programs.flatMap((each, p) =>
        numbers(6).map((i) => each.write(`/a/b/${p}-${i}`, patterned(100))),
      )
      const failures = (await Promise.all(writes.map(failureOf))).filter(Boolean)
      expect(failures).toMatchObject(numbers(8).map(() => overQuota))
      expect(await files.usage('/a')).toEqual({ bytes: 1_000, names: 11, quota: { bytes: 1_000 } })
    }))

  test('count what is written while they are being set', () =>
    withFiles(async ({ files, another, store }) => {
      await files.write('/a/old', 'abc', { parents: true })
      const gate = createGate()
      const range: Store['range'] = async (request, options) => {
        if (request.revision !== undefined) await gate.pass()
        return await store.range(request, options)
      }
      const setting = another({ store: replacing(store, { range }) }).setQuota('/a', { names: 9 })
      await gate.reached
      await files.write('/a/new', 'defg')
      gate.open()
      await setting
      expect(await files.usage('/a')).toMatchObject({ bytes: 7, names: 2 })
    }))

  test('end an endless stream', () =>
    withFiles(async ({ files }) => {
      await files.setQuota('/', { bytes: '1KiB' })
      async function* endless(): AsyncGenerator<Uint8Array> {
        for (;;) yield patterned(100)
      }
      expect(await failureOf(files.write('/a', endless()))).toMatchObject(overQuota)
    }))
})

describe('a writer', () => {
  test('keeps other changes out, and the next writer waits for it', () =>
    withFiles(async ({ files, another }) => {
      const other = another()
      const first = await files.openWriter('/a/log', { parents: true })
      const waiting = other.openWriter('/a/log')
      void first.append('one,')
      await first.append('two,')
      const changes = [other.write('/a/log', ''), other.remove('/a/log'), other.rename('/a/log', '/b')]
      for (const failure of await Promise.all(changes.map(failureOf)))
        expect(failure).toMatchObject(refused('being-written'))
      await first.close()
      const second = await waiting
      expect(second.token).toBeGreaterThan(first.token)
      expect(await failureOf(first.append('late'))).toMatchObject({ code: 'stale-token' })
      await files.rename('/a', '/b')
      await files.write('/a/log', 'another file', { parents: true })
      expect(await failureOf(second.append('astray'))).toMatchObject(refused('moved'))
      expect(await files.readText('/b/log')).toBe('one,two,')
    }))

  test('that is paused before its commit is refused by the store', () =>
    withFiles(async ({ files, another, store }) => {
      const slow = pausedAt(store, putsUnder('b'))
      const writer = await another(slow).openWriter('/a')
      const late = failureOf(writer.append('late'))
      await slow.reached
      const [lock] = await keysUnder(store, '/althing/locks/')
      await store.txn({ then: [{ op: 'delete', key: lock as string }] })
      slow.open()
      expect(await late).toMatchObject({ code: 'stale-token', outcome: 'none' })
      expect(await aborted(writer.lost)).toMatchObject({ code: 'lost' })
      expect(await files.readText('/a')).toBe('')
    }))

  test('raises the fence of the blobs, and sends its token with each block', () =>
    withFiles(async ({ another, blobs }) => {
      const fences: unknown[] = []
      const put = (key: string, body: BlobBody, options?: PutBlobOptions) => {
        fences.push(options?.fence)
        return blobs.put(key, body)
      }
      const writer = await another(
        {},
        { put, raiseFence: async (fence) => void fences.push(fence) },
      ).openWriter('/a')
      await writer.write(patterned(300))
      await writer.append('x')
      expect(fences[0]).toMatchObject({ token: writer.token })
      expect(fences).toEqual(numbers(4).map(() => fences[0]))
    }))
})

describe('space', () => {
  async function withMostlyEmptyPack({ files }: FileBed): Promise<void> {
    await Promise.all(numbers(10).map((i) => files.write(`/${i}`, patterned(20, i))))
    await Promise.all(numbers(7).map((i) => files.remove(`/${i}`)))
  }

  test('comes back by itself', () =>
    withFiles(async ({ another, sizes, world, store }) => {
      const files = another({ collectEvery: '5s' })
      await Promise.all(
        [9, 600].map((length) => files.write(`/a/b/${length}`, patterned(length), { parents: true })),
      )
      await files.write('/c', patterned(300))
      await files.write('/c', 'new')
      await files.remove('/a', { recursive: true })
      await eventually(world, async () => expect(await sizes()).toEqual([3]))
      await eventually(world, async () => expect(await keysUnder(store, '/althing/files/n/')).toHaveLength(1))
    }))

  test('a mostly empty pack is rewritten, also by a collector that is overtaken', () =>
    withFiles(async (bed) => {
      const { files, another, store, sizes } = bed
      await withMostlyEmptyPack(bed)
      const slow = pausedAt(store, putsUnder('b'))
      const late = another(slow).collect()
      await slow.reached
      await files.collect()
      expect(await sizes()).toEqual([60, 60])
      await Promise.all([files.remove('/7'), files.remove('/8')])
      await files.collect()
      slow.open()
      await late
      await eventually(bed.world, async () => expect(await files.collect().then(sizes)).toEqual([20]))
      expect(await files.read('/9')).toEqual(patterned(20, 9))
    }))

  test('a reader follows a pack that is rewritten', () =>
    withFiles(async (bed) => {
      await withMostlyEmptyPack(bed)
      const gate = createGate()
      const get: typeof bed.blobs.get = (key, options) => gate.pass().then(() => bed.blobs.get(key, options))
      const reading = bed.another({}, { get }).read('/8')
      await gate.reached
      await bed.files.collect()
      gate.open()
      expect(await reading).toEqual(patterned(20, 8))
    }))

  test.each([9, 600])(
    'an upload of %i bytes stays while its lease lives, and cannot be committed later',
    (length) =>
      withFiles(async ({ files, another, store, sizes }) => {
        const slow = pausedAt(store, putsUnder('b'))
        const late = failureOf(another(slow).write('/a', patterned(length)))
        await slow.reached
        await files.collect()
        expect(await sizes()).not.toEqual([])
        await endAllLeases(store)
        await files.collect()
        expect(await sizes()).toEqual([])
        slow.open()
        expect(await late).toMatchObject({ code: 'lost', outcome: 'none' })
        expect(await files.stat('/a')).toBeUndefined()
      }),
  )

  test.each([10, 1_000])('a program with other blobs than the files have writes none: %i bytes', (size) =>
    withFiles(async ({ files, another, world }) => {
      const elsewhere = await BlobFolder.open(world, { directory: 'elsewhere' })
      const astray = another({ openBlobs: () => elsewhere.openBlobs() })
      await files.write('/a/b/file', patterned(size), { parents: true })
      await expect(astray.write('/new', 'text')).rejects.toMatchObject({
        code: 'conflict',
        outcome: 'none',
        details: { reason: 'wrong-blobs' },
      })
      expect(await files.stat('/new')).toBeUndefined()
      await another().write('/right', '')
      await astray.remove('/a', { recursive: true })
      await astray.write('/new', 'text')
      expect(await astray.readText('/new')).toBe('text')
    }),
  )

  test('two stores that share a bucket leave each other alone', () =>
    withFiles(async ({ files, another, world }) => {
      const store = await openLocalStore({ world })
      const other = another({ store })
      await Promise.all([files.write('/a', 'mine'), other.write('/a', 'theirs')])
      await Promise.all([files.collect(), other.collect()])
      expect([await files.readText('/a'), await other.readText('/a')]).toEqual(['mine', 'theirs'])
      await other.close()
      await store.close()
    }))
})

test('check names the files whose bytes cannot be reached now, and goes on', () =>
  withFiles(async ({ files, another }) => {
    for (const path of ['/a', '/b']) await files.write(path, 'text')
    const { problems } = await another(
      {},
      { get: () => Promise.reject(new AlthingError('unavailable', 'away')) },
    ).check()
    expect(problems.map(({ path }) => path).sort()).toEqual(['/a', '/b'])
  }))

test('check finds lost blobs and wrong counters', () =>
  withFiles(async ({ files, blobs, store }) => {
    await files.setQuota('/', { names: 9 })
    await files.write('/a/large', patterned(600), { parents: true })
    await files.write('/a/small', 'text')
    expect(await files.check()).toEqual({ files: 2, directories: 1, bytes: 604, problems: [] })
    await blobs.delete((await blobs.list()).blobs.find(({ key }) => key.endsWith('.1'))?.key as string)
    const value = Buffer.from('{"bytes":1,"names":3}')
    await store.txn({ then: [{ op: 'put', key: fileKeys.counter('root'), value }] })
    expect((await files.check()).problems).toEqual([
      { path: '/', problem: 'it holds 604 bytes and 3 names, but its quota counters say 1 and 3' },
      { path: '/a/large', problem: expect.stringContaining('there is no blob') },
    ])
    expect(await failureOf(files.read('/a/large'))).toMatchObject({ code: 'corrupt' })
  }))

test('a small file counts about 430 bytes in the store', () =>
  withFiles(async ({ another, store }) => {
    const files = another({ blockSize: '1MiB' })
    await files.mkdir('/photos')
    await Promise.all(
      Array.from({ length: 480 }, (_, i) => files.write(`/photos/image-${1_000 + i}.jpg`, 'bytes')),
    )
    const { kvs } = await store.range(prefixRange('/althing/files/'))
    const each = kvs.reduce((sum, kv) => sum + versionBytes(kv), 0) / 480
    expect(each).toBeGreaterThan(410)
    expect(each).toBeLessThan(450)
  }))
