import { once } from 'node:events'
import { Busboy } from '@fastify/busboy'
import { expect, onTestFinished, test } from 'vitest'
import { openBlobs } from '../../src/blocks/althing.ts'
import { open } from '../../src/index.ts'

async function uploadOf(size: number, fileSize: number) {
  const parser = new Busboy({
    headers: { 'content-type': 'multipart/form-data; boundary=b' },
    limits: { fileSize },
  })
  const file = once(parser, 'file')
  parser.end(
    `--b\r\ncontent-disposition: form-data; name="a"; filename="a"\r\n\r\n${'x'.repeat(size)}\r\n--b--\r\n`,
  )
  return (await file)[1]
}

test.each([
  [20, 10, 'too-large'],
  [2_000_000, 1_000_000, 'too-large'],
  [5, 10, 5],
] as const)('an upload of %i bytes under a limit of %i gives %s', async (size, limit, end) => {
  await using althing = await open('memory:')
  const blobs = await openBlobs('memory:')
  onTestFinished(() => blobs.close())
  const [file, blob] = await Promise.all([uploadOf(size, limit), uploadOf(size, limit)])
  const writes = await Promise.allSettled([althing.files.write('/a', file), blobs.put('a', blob)])
  expect(writes.map((each) => ('reason' in each ? each.reason.code : each.value.size))).toEqual([end, end])
  const stored = [...(await althing.files.list('/')).entries, ...(await blobs.list()).blobs]
  expect(stored).toHaveLength(end === 'too-large' ? 0 : 2)
})

test("a file's bytes pass through a step, a job and a cache", async () => {
  await using althing = await open('memory:')
  await althing.files.write('/a', 'PDF')
  const read = () => althing.files.read('/a')
  const queue = althing.queues.open<Uint8Array, Uint8Array>('copy')
  queue.process(({ data }) => data)
  const copies = [
    await althing.workflows.open('copy', (workflow) => workflow.step('read', read)).run(null),
    await (await queue.add(await read())).result(),
    await althing.caches.open('copy', { load: read }).get('a'),
  ]
  expect(copies.map((bytes) => new TextDecoder().decode(bytes))).toEqual(['PDF', 'PDF', 'PDF'])
})

test.each([
  [undefined, 'written'],
  [false, 'not-found'],
] as const)('with parents: %s, a file in a new directory is %s', async (parents, end) => {
  await using althing = await open('memory:')
  const { files } = althing
  const writes = await Promise.allSettled([
    files.write('/a/b/c', 'x', { parents }),
    files.append('/d/e', 'x', { parents }),
    files.openWriter('/f/g', { parents }),
  ])
  expect(writes.map((each) => ('reason' in each ? each.reason.code : 'written'))).toEqual([end, end, end])
})
