import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../althing.ts'
import { Findings } from '../services/findings.ts'
import { EventLog } from './event-log.ts'
import { Relays } from './relays.ts'

test('merged queries equal a scan of all posts, even if one partition has the newest or repeats them', async () => {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  const [log, findings] = [new EventLog(althing), new Findings()]
  const posts = Array.from({ length: 90 }, (_, age) => {
    const author = age < 15 ? 'busy' : `a${age}`
    return {
      id: `${author}/${90 - age}`,
      author,
      text: `#t${age % 2} w${age % 3}`,
      atMs: Date.now() - 1_000 * age,
    }
  })
  await log.topic.publishMany([...posts.toReversed(), ...posts].map((data) => ({ data, key: data.author })))
  const relays = new Relays(althing, {
    log,
    findings,
    logError: (error) => expect.unreachable(String(error)),
  })
  await relays.actors.host()
  findings.hide(posts.shift()?.id as string)
  for (const limit of [1, 5, 10, 30, 100]) {
    const scan = (word: string) => posts.filter(({ text }) => text.includes(word)).slice(0, limit)
    expect(await relays.find({ limit })).toEqual(scan(''))
    expect(await relays.find({ tag: 't1', limit })).toEqual(scan('#t1'))
    expect(await relays.find({ words: ['w0'], limit })).toEqual(scan('w0'))
  }
  expect(await relays.summary()).toMatchObject({ popularTags: ['t0', 't1'] })
  expect(await relays.recentAuthors(100)).toHaveLength(76)
})
