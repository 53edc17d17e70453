import { expect, test } from 'vitest'
import { BoundedStream } from './bounded-stream.ts'

test('hands items over in order, and tells the source when to stop and when to go on', async () => {
  let drained = 0
  const stream = new BoundedStream<string>({
    itemsMax: 10,
    bytesMax: 4,
    sizeOf: (item) => ({ items: 1, bytes: item.length }),
    onDrained: () => drained++,
  })
  expect([stream.push('abc'), stream.isFull, stream.push('d'), stream.isFull]).toEqual([
    true,
    false,
    false,
    true,
  ])
  expect([await stream.next(), drained]).toEqual([{ done: false, value: 'abc' }, 0])
  expect([await stream.next(), drained]).toEqual([{ done: false, value: 'd' }, 1])
  expect(stream.push('e')).toBe(true)
})

test('an end lets the reader read what is held, and then fails with its error once', async () => {
  const stream = new BoundedStream<number>({ itemsMax: 10 })
  stream.push(1)
  stream.end(new Error('lost'))
  expect(stream.push(2)).toBe(false)
  expect(await stream.next()).toEqual({ done: false, value: 1 })
  await expect(stream.next()).rejects.toThrow('lost')
  expect(await stream.next()).toEqual({ done: true, value: undefined })
})

test('a signal, or a reader that leaves, ends the stream at once and tells the source once', async () => {
  const controller = new AbortController()
  let ended = 0
  const aborted = new BoundedStream<number>({
    itemsMax: 10,
    signal: controller.signal,
    onEnded: () => ended++,
  })
  aborted.push(1)
  controller.abort()
  aborted.close()
  expect([await aborted.next(), ended]).toEqual([{ done: true, value: undefined }, 1])

  const left = new BoundedStream<number>({ itemsMax: 10, onEnded: () => ended++ })
  left.push(1)
  left.push(2)
  for await (const item of left) if (item === 1) break
  expect([left.isEnded, ended]).toEqual([true, 2])
})

test('refuses a second reader while one waits', async () => {
  const stream = new BoundedStream<number>({ itemsMax: 10 })
  const first = stream.next()
  await expect(stream.next()).rejects.toMatchObject({ code: 'conflict' })
  stream.push(1)
  expect(await first).toEqual({ done: false, value: 1 })
})
