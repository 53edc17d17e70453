// `npm run soak -- --topics` is the same with a million messages.
import { afterAll, test } from 'vitest'
import { effort } from '../levels/level.ts'
import { embeddedTopicStorm, topicStorm } from './fire/topic-storm.ts'
import { killAllChildren } from './support/child.ts'

afterAll(killAllChildren)

test.concurrent('every acknowledged message is consumed once, whichever program or node fails', async ({
  expect,
}) => {
  const { stored, problems } = await topicStorm({ messages: 1, rate: effort(120, 400) })
  expect(problems).toEqual([])
  expect(stored).toBeGreaterThan(0)
})

test.concurrent('every acknowledged message is consumed once on file:, however often its process is killed', {
  tags: 'long',
}, async ({ expect }) => {
  const { stored, problems } = await embeddedTopicStorm({ messages: 1_200, rate: 400 })
  expect(problems).toEqual([])
  expect(stored).toBeGreaterThanOrEqual(1_200)
})
