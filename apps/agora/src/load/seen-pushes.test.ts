import { expect, test } from 'vitest'
import { SeenPushes } from './seen-pushes.ts'

const post = (number: number, atMs: number) => ({ id: `bob/${number}`, author: 'bob', text: 'hello', atMs })

test('names only the recent posts that an agent got itself', () => {
  const seen = new SeenPushes()
  seen.add(post(1, 1_000), ['ada', 'eve'])
  seen.add(post(2, 4_000), ['ada'])
  expect(['ada', 'eve', 'joe'].map((each) => seen.of(each))).toEqual([
    ['bob/1', 'bob/2'],
    ['bob/1'],
    undefined,
  ])
  seen.add(post(3, 7_000), ['joe'])
  expect(['ada', 'eve', 'joe'].map((each) => seen.of(each))).toEqual([['bob/2'], undefined, ['bob/3']])
})
