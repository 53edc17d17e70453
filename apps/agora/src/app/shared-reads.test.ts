import { expect, test } from 'vitest'
import { SharedReads } from './shared-reads.ts'

const names = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${i}`)

test('reads share a transaction while they fit, and each gets its own feeds', async () => {
  const sizes: number[] = []
  const { read } = new SharedReads(async (authors) => {
    sizes.push(authors.length)
    return authors.map((author) => [{ id: `${author}/1`, author, text: '', atMs: 0 }])
  })
  const asked = [names('a', 100), names('b', 28), names('c', 1)]
  const found = await Promise.all(asked.map(read))
  expect(found.map((feeds) => feeds.map(([post]) => post?.author))).toEqual(asked)
  expect(sizes).toEqual([128, 1])
})

test('a failure reaches all of its reads, and no later one', async () => {
  let calls = 0
  const { read } = new SharedReads(async (authors) => {
    if (calls++ === 0) throw new Error('the store is away')
    return authors.map(() => [])
  })
  const ends = await Promise.allSettled([read(['ann']), read(['bob'])])
  expect(ends.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  expect(await read(['ann'])).toEqual([[]])
})
