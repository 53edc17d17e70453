import { strict as check } from 'node:assert'
import { blobLimits } from '../../../core/contracts/blobs.ts'
import type { BlobCases, BlobScene } from '../blob-scene.ts'

/** Checks that each name is a separate blob, and that they are listed in the order of their UTF-8 bytes. */
async function keepsApart(scene: BlobScene, names: readonly string[]): Promise<void> {
  for (const name of names) await scene.put(name, name)
  for (const name of names) check.equal(await scene.text(name), name)
  const sorted = names.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
  check.deepEqual(await scene.names(), sorted)
  check.deepEqual(await scene.names({ limit: 3 }), sorted)
}

async function putAll(scene: BlobScene, names: string): Promise<void> {
  await Promise.all(names.split(' ').map((name) => scene.put(name, name)))
}

export const keyCases: BlobCases = {
  'keys differ by letter case, by form of accents and by any sign': (scene) =>
    keepsApart(scene, [
      'a',
      'A',
      '\u00e9',
      'e\u0301',
      'a b',
      'a+b',
      'a%20b',
      'a?b#c&<d>',
      'CON',
      '\uff5e',
      '🙂',
    ]),
  'a key is no path': {
    needs: 'any-key',
    play: (scene) =>
      keepsApart(scene, [
        ...['a', 'a/', 'a/b', 'a//b', 'a-b', 'a\\b', '.', '..', '../../a', 'a/./b', 'a\n\u0001'],
        'k'.repeat(blobLimits.keyBytesMax - scene.prefix.length),
      ]),
  },
}

/** Conformance cases for listing blobs. `scene.names` and `scene.pages` show a common prefix in brackets. */
export const listCases: BlobCases = {
  async 'a list tells key, size and etag of the blobs with its prefix'(scene) {
    await putAll(scene, 'a c')
    check.deepEqual(await scene.names({ prefix: 'b' }), [])
    const written = [await scene.put('b', 'x'), await scene.put('bc', 'xyz')]
    const { blobs, prefixes } = await scene.blobs.list({ prefix: scene.key('b') })
    const facts = (list: typeof blobs): unknown[] => list.map(({ key, size, etag }) => [key, size, etag])
    check.deepEqual([facts(blobs), prefixes], [facts(written), []])
  },
  async 'pages hold at most the limit, and go on behind after'(scene) {
    await putAll(scene, 'a b c d e')
    check.deepEqual(await scene.pages({ limit: 2 }), [['a', 'b'], ['c', 'd'], ['e']])
    check.deepEqual(await scene.names({ after: 'b' }), ['c', 'd', 'e'])
    check.deepEqual(await scene.names({ after: 'bb' }), ['c', 'd', 'e'])
    check.deepEqual(await scene.names({ prefix: 'd', after: 'a' }), ['d'])
    check.deepEqual(await scene.names({ prefix: 'b', after: 'c' }), [])
  },
  async 'a delimiter sums up keys, and each prefix comes once'(scene) {
    await putAll(scene, 'a b/1 b/2 b/3/x c d/1')
    const delimiter = '/'
    check.deepEqual(await scene.pages({ delimiter }), [['a', 'c', '[b/]', '[d/]']])
    check.deepEqual(await scene.pages({ delimiter, limit: 1 }), [['a'], ['[b/]'], ['c'], ['[d/]']])
    check.deepEqual(await scene.names({ delimiter, prefix: 'b/' }), ['b/1', 'b/2', '[b/3/]'])
    check.deepEqual(await scene.names({ delimiter, after: 'b/1' }), ['c', '[d/]'])
  },
  async 'a delimiter may be any text'(scene) {
    await putAll(scene, 'a--1 a--2 a-b c--é--1')
    check.deepEqual(await scene.names({ delimiter: '--', limit: 1 }), ['[a--]', 'a-b', '[c--]'])
    check.deepEqual(await scene.names({ delimiter: 'é', prefix: 'c' }), ['[c--é]'])
  },
}
