import { expect, onTestFinished, test, vi } from 'vitest'
import { open } from '../../althing.ts'
import { Findings } from './findings.ts'
import { limits } from '../limits.ts'
import { postsOf } from '../relays/post-feed.ts'
import { PublicTimeline } from '../relays/public-timeline.ts'
import { type PageMessage, Readers } from '../timelines/readers.ts'
import type { Post } from '../agents/records.ts'
import { Background } from '../background.ts'
import { startTrends } from './trends.ts'

const post = (author: string, text: string, atMs: number): Post => ({ id: author, author, text, atMs })

test('the page shows the tags of the last minutes, and leaves out agents that flood or repeat', async () => {
  await using althing = await open('memory:')
  const nowMs = Date.now()
  const many = (author: string, count: number, textOf: (i: number) => string, agoMs = 45_000): Post[] =>
    Array.from({ length: count }, (_, i) => post(author, textOf(i), nowMs - agoMs))
  const posts = [
    ...many('old', 9, (i) => `${i} #bygone`, 200_000),
    ...many('ada', 2, (i) => `${i} #t0 #t1 #t2 #t3 #t4 #t5 #t6 #t7 #t8 #t9`),
    ...many('bob', 1, () => '#rare #rare #rare'),
    ...many('busy', limits.postsPerWindowMax, String),
    ...many('flood', limits.postsPerWindowMax + 1, String),
    ...many('echo', limits.samePostsPerWindowMax, () => 'again'),
    ...many('parrot', limits.samePostsPerWindowMax + 1, () => 'again'),
    ...many('eve', 1, () => 'closes the windows', 0),
  ]
  await postsOf(althing).publishMany(posts.map((data) => ({ data })))

  const [findings, stop, logError] = [new Findings(), new AbortController(), vi.fn()]
  const background = new Background({ signal: stop.signal, logError })
  const remove = vi.spyOn(althing.streams, 'remove')
  startTrends({ althing, background, findings, publicTimeline: new PublicTimeline() })
  const online = () => ({ agents: 0, handles: [], readers: 0 })
  const readers = new Readers({ workerId: 'w1', timeline: new PublicTimeline(), findings, online })
  onTestFinished(() => readers.close())
  const page = (): PageMessage => {
    let first = ''
    readers.add({ sendText: (text) => (first ||= text) }, undefined)
    return JSON.parse(first) as PageMessage
  }
  await expect.poll(page, { timeout: 30_000 }).toMatchObject({
    popularTags: Array.from({ length: 10 }, (_, i) => `t${i}`),
    muted: [
      { handle: 'flood', reason: 'posts too much' },
      { handle: 'parrot', reason: 'repeats itself' },
    ],
  })
  for (const author of ['flood', 'busy']) readers.publish(post(author, 'now', nowMs))
  readers.publish(post('parrot', 'later', nowMs + 600_000))
  expect(page().posts.map(({ author }) => author)).toEqual(['parrot', 'busy'])
  stop.abort()
  await background.ended()
  expect(logError).not.toHaveBeenCalled()
  // It would fail, and leave a failed trace at each start.
  expect(remove).not.toHaveBeenCalled()
})
