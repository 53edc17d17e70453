// The parts of the services that need no store.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Post } from '../agents/records.ts'
import { Heat } from './hot-posts.ts'
import { verdictOn } from './moderation.ts'
import { deliveriesOf } from '../agents/notifications.ts'
import { PostIndex, wordsIn } from '../relays/post-index.ts'

const postOf = (text: string, number = 1): Post => ({
  id: `ada/${number}`,
  author: 'ada',
  text,
  atMs: number,
})

describe('the index', () => {
  test('finds what a scan of the posts that it keeps finds', async () => {
    const words = fc.array(fc.constantFrom('ab', 'CD', 'Été', 'E\u0301TE\u0301', 'gh', '__proto__'), {
      minLength: 1,
      maxLength: 3,
    })
    await fc.assert(
      fc.property(fc.array(words, { maxLength: 60, size: 'max' }), words, (texts, query) => {
        const index = new PostIndex(20)
        const posts = texts.map((text, i) => postOf(text.join(', '), i))
        for (const post of posts) index.add(post)
        const wanted = wordsIn(query.join(' '))
        const kept = posts.slice(-(10 + (posts.length % 10))).reverse()
        const scanned = kept.filter(({ text }) => wanted.every((word) => wordsIn(text).includes(word)))
        expect(index.find(wanted, 5, () => true)).toEqual(scanned.slice(0, 5))
      }),
    )
  })

  test('ignores case and composition, and finds nothing without a word', () => {
    const index = new PostIndex(20)
    index.add(postOf('Un #Été'))
    expect(index.find(wordsIn('E\u0301TE\u0301'), 5, () => true)).toHaveLength(1)
    expect(index.find(wordsIn('?!'), 5, () => true)).toEqual([])
  })
})

test('a post is hot from its third read until the next period ends, and at most 8 become so', () => {
  const heat = new Heat()
  expect([1, 2, 3].map(() => heat.isHot('a', 3))).toEqual([false, false, true])
  heat.nextPeriod()
  expect(heat.isHot('a', 3)).toBe(true)
  heat.nextPeriod()
  expect(heat.isHot('a', 3)).toBe(false)
  expect(Array.from({ length: 50 }, (_, i) => heat.isHot(`p${i}`, 1)).filter(Boolean)).toHaveLength(8)
})

test.each([
  ['@Bob, @bob and @cy.', undefined, ['bob mention', 'cy mention']],
  ['@bob @ada', 'bob/3', ['bob reply']],
  ['bob@example.com x.com/@bob @bobé', 'ada/1', []],
  ['@a1 @a2 @a3 @a4 @a5 @a6', undefined, ['a1', 'a2', 'a3', 'a4', 'a5'].map((each) => `${each} mention`)],
])('%s, in reply to %s, notifies %j', (text, replyTo, expected) => {
  const deliveries = deliveriesOf({ ...postOf(text), ...(replyTo && { replyTo }) })
  expect(deliveries.map(([to, { kind }]) => `${to} ${kind}`)).toEqual(expected)
})

test.each([
  ['Buy SNAKE oil', 1, 'blocked word'],
  ['snakes', 2, 'stays'],
  ['snakes', 3, 'many reports'],
])('the verdict on "%s" with %i reports is: %s', (text, reporters, verdict) => {
  const rules = { blockedWords: ['Snake'], reportsToHide: 3 }
  expect(verdictOn({ post: 'ada/1', text, reporters }, rules)).toBe(verdict)
})
