import { buffer, text } from 'node:stream/consumers'
import { describe, expect, test } from 'vitest'
import { seedsUpTo } from '../../../../test/levels/level.ts'
import { byteStringFromText } from '../../../core/base/bytes.ts'
import type { Listing } from '../blob-rules.ts'
import type { FileService } from '../file-service.ts'
import { patterned, replacing, withFiles } from '../files.test-support.ts'
import { Buckets } from './buckets.ts'
import { type Choice, Uploads } from './uploads.ts'

const bucket = 'b'
const check = (): void => {}
const attributes = () => ({})
const everything: Listing = { prefix: '', delimiter: '', after: '', limit: 1_000 }
const inOrder = (a: string, b: string): number => (byteStringFromText(a) < byteStringFromText(b) ? -1 : 1)

async function bucketsOf(files: FileService): Promise<Buckets> {
  const buckets = new Buckets(files, new AbortController().signal)
  await buckets.create(bucket, {})
  return buckets
}

async function namesOf(buckets: Buckets, listing: Listing): Promise<string[]> {
  const { objects, prefixes, next } = await buckets.list(bucket, listing)
  const page = [...objects.map(({ key }) => key), ...prefixes].sort(inOrder)
  expect(page.length).toBeLessThanOrEqual(listing.limit)
  return next === undefined ? page : [...page, ...(await namesOf(buckets, { ...listing, after: next }))]
}

function flatNames(keys: Iterable<string>, { prefix, delimiter, after }: Listing): string[] {
  const names = [...keys]
    .filter((key) => key.startsWith(prefix))
    .map((key) => {
      const at = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length)
      return at < 0 ? key : key.slice(0, at + delimiter.length)
    })
  return [...new Set(names)].filter((name) => name !== after && inOrder(after, name) < 0).sort(inOrder)
}

describe('the tree as buckets', () => {
  test.each(seedsUpTo(1, 2))('lists and forgets keys as a flat bucket does (seed %i)', (seed) =>
    withFiles(async ({ files, world }) => {
      const buckets = await bucketsOf(files)
      const pick = <T>(...items: T[]): T => items[Math.floor(world.random.float() * items.length)] as T
      // On both sides of '/', and in another order in UTF-16.
      const usual = (): string => pick('a', 'a', 'a-', 'a-b', 'a-b.c', 'a.', 'a0', '\uff5e', '🙂')
      const long = (): string => pick('.', 'n', '🙂').repeat(pick(39, 40, 41, 119, 120, 121, 256))
      const odd = (): string =>
        pick(
          '',
          '.',
          '..',
          '\0',
          '\n',
          '%2F',
          '~',
          '\x7f',
          '\x85',
          '\xa0',
          '\u{10ffff}',
          '.s3-keys',
          '.s3-uploads',
        )
      const name = (): string => pick(usual, usual, usual, usual, odd, odd, long)()
      const anyKey = (): string =>
        pick('', `${name()}/`, `${name()}/`, `a/${name()}/`) + name() + pick('', '', '/')
      const keys = new Map<string, string>()
      for (let step = 0; step < 120; step++) {
        const key = pick(anyKey(), anyKey(), pick('a', ...keys.keys())) || '/'
        const data = pick('', `${step}`)
        keys.set((await buckets.put({ bucket, key }, { data, attributes, check })).key, data)
        const read = pick(...keys.keys())
        const found = await buckets.find({ bucket, key: read })
        expect(found && (await text(buckets.bytes(bucket, found, { start: 0, end: found.size })))).toBe(
          keys.get(read),
        )
        const gone = pick(anyKey(), anyKey(), pick(...keys.keys())) || '/'
        await buckets.remove(bucket, [{ key: gone, check }])
        keys.delete(gone)
        const start = (): string => [...anyKey()].slice(0, pick(0, 0, 1, 2, 3, 4, 9)).join('')
        const listing = {
          prefix: pick('', start()),
          after: start(),
          delimiter: pick('', '/', '-', '/a'),
          limit: pick(2, 7),
        }
        expect([listing, await namesOf(buckets, listing)]).toEqual([listing, flatNames(keys.keys(), listing)])
      }
      await buckets.remove(
        bucket,
        [...keys.keys()].map((key) => ({ key, check })),
      )
      expect(await files.usage('/b')).toEqual({ bytes: 0, names: 0 })
    }, seed),
  )

  test('keeps directories that a program made or gave a quota, and hides those that only keys implied', () =>
    withFiles(async ({ files }) => {
      const buckets = await bucketsOf(files)
      const put = (key: string) => buckets.put({ bucket, key }, { data: 'x', attributes, check })
      for (const key of ['made/x', 'old/x', 'quota/x', 'left/deep/x', 'too/x']) await put(key)
      await files.mkdir('/b/made', { parents: true })
      await files.rename('/b/old', '/b/new')
      await files.setQuota('/b/quota', { bytes: 9 })
      await buckets.remove(
        bucket,
        ['made/x', 'new/x', 'quota/x'].map((key) => ({ key, check })),
      )
      for (const path of ['/b/left/deep/x', '/b/too/x']) await files.remove(path)
      expect(await namesOf(buckets, { ...everything, delimiter: '/' })).toEqual(['made/', 'new/'])
      expect([(await put('quota')).isAside, (await put('left')).isAside]).toEqual([true, false])
      await expect(buckets.drop(bucket)).rejects.toMatchObject({ details: { reason: 'not-empty' } })
      await buckets.remove(
        bucket,
        ['made/', 'new/', 'left', 'quota'].map((key) => ({ key, check })),
      )
      await new Uploads(buckets).begin({ bucket, key: 'never' }, {})
      await buckets.drop(bucket)
      await expect(put('late')).rejects.toMatchObject({ details: { reason: 'bucket' } })
      expect((await files.list('/')).entries).toEqual([])
    }))

  test('sets aside what is no path, under a name that tells its key, until a program writes its file', () =>
    withFiles(async ({ files }) => {
      const buckets = await bucketsOf(files)
      for (const key of ['conf', 'conf/main', 'uploads//a.png'])
        await buckets.put({ bucket, key }, { data: 'x', attributes, check })
      const { entries } = await files.list('/b/.s3-keys')
      expect(entries.map(({ name }) => name)).toEqual(['conf%2Fmain', 'uploads%2F%2Fa%2Epng'])
      await files.remove('/b/conf')
      await files.write('/b/conf/main', 'newer', { parents: true })
      expect((await buckets.find({ bucket, key: 'conf/main' }))?.size).toBe(5)
      expect((await buckets.list(bucket, { ...everything, prefix: 'conf/m' })).objects).toMatchObject([
        { size: 5 },
      ])
      await buckets.remove(bucket, [{ key: 'conf/main', check }])
      expect(await namesOf(buckets, everything)).toEqual(['conf/', 'uploads//a.png'])
    }))
})

describe('an upload in parts', () => {
  const allBut =
    (unused: number): Choice =>
    (_, parts) => ({
      chosen: [...parts].filter(([number]) => number !== unused).map(([, part]) => part),
      attributes: {},
    })

  test('hands the bytes of more parts than a transaction can name to its object, within the quota', () =>
    withFiles(async ({ files, sizes }) => {
      const buckets = await bucketsOf(files)
      const uploads = new Uploads(buckets)
      const name = { bucket, key: 'a/big', id: await uploads.begin({ bucket, key: 'a/big' }, {}) }
      const parts = Array.from({ length: 200 }, (_, i) => patterned(i % 50 === 0 ? 300 : 5, i))
      const bytes = Buffer.concat(parts).length
      await files.setQuota('/b', { bytes })
      await Promise.all(parts.map((data, i) => uploads.putPart(name, i + 1, { data, attributes })))
      await expect(uploads.putPart(name, 201, { data: 'x', attributes })).rejects.toMatchObject({
        code: 'no-space',
      })
      expect(await namesOf(buckets, everything)).toEqual([])
      await uploads.complete(name, allBut(1), check)
      await files.collect()
      expect(await buffer((await files.stream('/b/a/big')).body)).toEqual(Buffer.concat(parts.slice(1)))
      expect((await sizes()).reduce((sum, size) => sum + size)).toBe(bytes - 300)
      expect(await files.usage('/b')).toMatchObject({ bytes: bytes - 300, names: 2 })
      expect((await files.check('/', { deep: true })).problems).toEqual([])
    }))

  test('does not take the bytes of a part that is replaced while it completes', () =>
    withFiles(async ({ files, store, another }) => {
      const uploads = new Uploads(await bucketsOf(files))
      const name = { bucket, key: 'k', id: await uploads.begin({ bucket, key: 'k' }, {}) }
      await uploads.putPart(name, 1, { data: patterned(300), attributes })
      let again: Promise<unknown> | undefined
      const overtaken = replacing(store, {
        async txn(request, options) {
          if (request.then?.some(({ op }) => op === 'delete') === true)
            await (again ??= uploads.putPart(name, 1, { data: 'again', attributes }))
          return await store.txn(request, options)
        },
      })
      await new Uploads(await bucketsOf(another({ store: overtaken }))).complete(name, allBut(0), check)
      await files.collect()
      expect(await files.readText('/b/k')).toBe('again')
    }))
})
