import { expect, test } from 'vitest'
import { ChangeFeed } from './change-feed.ts'

test('a reader that is too far behind gets the whole in place of what it missed', async () => {
  const feed = new ChangeFeed<number>(() => -1)
  const slow = feed.read()
  for (let i = 0; i < 2_000; i++) feed.push(i)
  const read: number[] = []
  for await (const item of slow) {
    read.push(item)
    if (item === -1) feed.push(2_000)
    if (item === 2_000) break
  }
  expect(read).toEqual([...Array.from({ length: 1_024 }, (_, i) => i), -1, 2_000])
})

test('the end of the feed keeps from nobody what it missed', async () => {
  const feed = new ChangeFeed<number>(() => -1)
  const slow = feed.read()
  for (let i = 0; i < 2_000; i++) feed.push(i)
  feed.end()
  const read: number[] = []
  for await (const item of slow) read.push(item)
  expect([read.length, read.at(-1)]).toEqual([1_025, -1])
  expect(await feed.read().next()).toEqual({ done: true, value: undefined })
})
