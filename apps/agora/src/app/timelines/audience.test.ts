import { expect, test } from 'vitest'
import { Audience, type Listener } from './audience.ts'
import { limits } from '../limits.ts'
import { newestFirst, type Post } from '../agents/records.ts'
import { SeededRandom } from '../../load/seeded-random.ts'

const postOf = (author: string, number: number, atMs = Date.now() + number): Post => ({
  id: `${author}/${number}`,
  author,
  text: '',
  atMs,
})
const idsIn = (json: string | undefined) => (JSON.parse(json ?? '[]') as Post[]).map(({ id }) => id)

function listenerInto(heard: string[]): Listener {
  return { hear: ({ id }, handle) => void heard.push(`${handle}<${id}`) }
}

test('a post reaches every connection of its followers, and nobody else', () => {
  const audience = new Audience(async () => [])
  const heard: string[] = []
  const [one, two] = [listenerInto(heard), listenerInto(heard)]
  audience.add('ada', { follows: [], version: 0 }, one)
  audience.add('ada', { follows: [], version: 0 }, two)
  audience.add('bob', { follows: ['eve'], version: 0 }, one)
  audience.followsChanged('ada', { follows: ['bob'], version: 2 })
  audience.followsChanged('ada', { follows: ['eve'], version: 1 })
  expect(audience.publish(postOf('bob', 1))).toBe(2)
  expect(audience.publish(postOf('bob', 1)), 'a repeat').toBe(0)
  expect(audience.publish(postOf('eve', 1, 0)), 'from before the follow').toBe(0)
  audience.remove('ada', one)
  expect(audience.publish(postOf('bob', 2))).toBe(1)
  audience.remove('ada', two)
  expect(audience.publish(postOf('bob', 3))).toBe(0)
  expect(heard).toEqual(['ada<bob/1', 'ada<bob/1', 'ada<bob/2'])
})

test('a feed is read once for all who follow it, and forgotten with the last of them', async () => {
  const read: string[] = []
  const audience = new Audience(async (authors) =>
    authors.map((author) => [postOf(author, read.push(author))]),
  )
  const listener = listenerInto([])
  const visit = async (handle: string) => {
    audience.add(handle, { follows: ['star'], version: 0 }, listener)
    await audience.fill(handle)
  }
  await visit('ada')
  await visit('bob')
  audience.withdraw('star/2')
  await audience.fill('bob')
  expect(idsIn(audience.timeline('bob', 10))).toEqual(['bob/3'])
  for (const handle of ['ada', 'bob']) audience.remove(handle, listener)
  await visit('eve')
  expect(read).toEqual(['ada', 'star', 'bob', 'eve', 'star'])
})

test.each([1, 2, 3, 4, 5])(
  'inboxes end up as the feeds say, however reads and posts cross (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed)
    const handles = ['a', 'b', 'c', 'd', 'e']
    const feeds = new Map(handles.map((handle) => [handle, [] as Post[]]))
    const follows = new Map(handles.map((handle) => [handle, { follows: [] as string[], version: 0 }]))
    const feedOf = (author: string) => (feeds.get(author) as Post[]).slice(0, limits.postsPerAuthorMax)
    const followingOf = (handle: string) => follows.get(handle) ?? expect.unreachable()
    const [topic, answers]: [Post[], (() => void)[]] = [[], []]
    const audience = new Audience((authors) => {
      const read = authors.map(feedOf)
      return new Promise((resolve) => answers.push(() => resolve(read)))
    })
    const listener = listenerInto([])
    const steps: ((handle: string, atMs: number) => unknown)[] = [
      (handle) => audience.has(handle) || audience.add(handle, followingOf(handle), listener),
      (handle) => random.below(4) === 0 && audience.remove(handle, listener),
      (handle) => void audience.fill(handle),
      () => random.below(10) === 0 && topic.length > 0 && audience.invalidate((topic.shift() as Post).author),
      () => answers.splice(random.below(answers.length + 1), 1)[0]?.(),
      () => topic.length > 0 && audience.publish(topic.shift() as Post),
      (handle, atMs) => {
        const feed = feeds.get(handle) as Post[]
        const post = postOf(handle, feed.length + 1, Math.floor(atMs / 10))
        feed.unshift(post)
        topic.push(post)
        if (random.below(2) === 0) audience.deliver(post)
      },
      (handle) => {
        if (random.below(4) > 0) return
        const others = handles.filter((other) => other !== handle && random.below(2) === 0)
        follows.set(handle, { follows: others, version: followingOf(handle).version + 1 })
        audience.followsChanged(handle, followingOf(handle))
      },
    ]
    let compared = 0
    for (let atMs = 1; atMs <= 3_000; atMs++) {
      await steps[random.below(steps.length)]?.(random.pick(handles) as string, atMs)
      if (atMs % 25 !== 0) continue
      for (const post of topic.splice(0)) audience.publish(post)
      for (const handle of handles.filter((each) => audience.timeline(each, 1) !== undefined)) {
        const exact = [handle, ...followingOf(handle).follows].flatMap(feedOf).sort(newestFirst)
        const limit = random.pick([3, 20, 100]) as number
        expect(idsIn(audience.timeline(handle, limit))).toEqual(exact.slice(0, limit).map(({ id }) => id))
        compared += 1
      }
    }
    expect(compared).toBeGreaterThan(30)
  },
)
