import { expect, test } from 'vitest'
import type { Post } from '../src/app/agents/records.ts'
import { postsMax, shortList, Timeline, maxTurns } from './timeline.js'

const post = (number: number): Post => ({
  id: `ada/${number}`,
  author: 'ada',
  text: '',
  atMs: number,
})
const posts = (from: number, to: number): Post[] =>
  Array.from({ length: to - from + 1 }, (_, i) => post(to - i))
const numbers = (shown: readonly Post[]): number[] => shown.map(({ atMs }) => atMs)

test('posts come into a short list; then they wait, and none moves what is shown', () => {
  const timeline = new Timeline()
  for (let number = 1; number <= shortList; number++) timeline.add([post(number)])
  const shown = numbers(posts(1, shortList))
  expect(numbers(timeline.shown)).toEqual(shown)
  timeline.add([post(shortList + 2)])
  timeline.add([post(shortList + 1)])
  expect(numbers(timeline.shown)).toEqual(shown)
  expect(numbers(timeline.waiting)).toEqual([shortList + 2, shortList + 1])
  timeline.showAll()
  expect(numbers(timeline.shown)).toEqual(numbers(posts(1, shortList + 2)))
  expect(timeline.waiting).toEqual([])
})

test('another worker repeats what is known: nothing is shown twice, nothing is missing', () => {
  const timeline = new Timeline()
  timeline.add(posts(1, 10))
  timeline.add(posts(11, 12))
  timeline.add(posts(5, 15))
  expect(numbers(timeline.waiting)).toEqual([15, 14, 13, 12, 11])
  timeline.showAll()
  expect(numbers(timeline.shown)).toEqual(numbers(posts(1, 15)))
})

test('keeps the newest only, without a gap', () => {
  const timeline = new Timeline()
  timeline.add(posts(1, postsMax))
  for (let number = postsMax + 1; number <= 5 * postsMax; number++) timeline.add([post(number)])
  expect(timeline.waiting).toHaveLength(postsMax)
  timeline.add([post(1)])
  timeline.showAll()
  expect(numbers(timeline.shown)).toEqual(numbers(posts(4 * postsMax + 1, 5 * postsMax)))
})

test('a step shows one post: each in turn while they are few, and only the newest in a flood', () => {
  const timeline = new Timeline()
  timeline.add(posts(1, shortList))
  timeline.add(posts(11, 12))
  for (let steps = 0; steps < 3; steps++) timeline.step()
  expect(numbers(timeline.shown)).toEqual(numbers(posts(1, 12)))
  timeline.add(posts(13, 60))
  timeline.step()
  expect(numbers(timeline.shown).slice(0, 2)).toEqual([60 - maxTurns + 1, 12])
  // Another worker sends the skipped ones again.
  timeline.add(posts(13, 60))
  expect(timeline.waiting).toHaveLength(maxTurns - 1)
})

test("a person's post is not skipped, and one's own is shown once", () => {
  const timeline = new Timeline()
  timeline.add(posts(1, shortList))
  timeline.add([{ ...post(11), author: 'guest-abcde' }, ...posts(12, 60)])
  timeline.step()
  timeline.add([post(61)])
  timeline.showFirst(post(61))
  timeline.showFirst(post(62))
  timeline.add([post(62)])
  expect(numbers(timeline.shown).slice(0, 4)).toEqual([62, 61, 11, 10])
  expect(numbers(timeline.waiting)).toEqual([60, 59, 58])
})
