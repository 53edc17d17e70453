import { expect, test } from 'vitest'
import { runCommand } from '../src/programs/command/command-run.test-support.ts'
import { open, reject } from '../src/index.ts'
import { scratchFolder } from './processes/support/scratch-folder.ts'

test("doctor names a topic's dead letters, and commands list, replay and purge them", async () => {
  const url = `file:${scratchFolder('dead-letters')}`
  const althing = await open(url, { logger: { log() {} } })
  const topic = althing.topics.open('t')
  await topic.publishMany([{ data: 1 }, { data: 2 }])
  topic.process('g', () => Promise.reject(reject('broken')))
  await expect.poll(() => topic.deadLetters('g'), { timeout: 60_000 }).toHaveLength(2)
  await althing.close()
  const run = async (command: string) => {
    const { out, err } = await runCommand([...command.split(' '), '--url', url])
    return out + err
  }
  expect(await run('doctor')).toContain('althing topics dead-letters t g')
  expect(await run('topics dead-letters t g')).toMatch(/0-0 .*broken\n0-1/)
  expect(await run('topics replay t g --id 0-1')).toContain('replayed 1 dead letter')
  expect(await run('topics purge t g')).toContain('deleted 1 dead letter')
  expect(await run('topics purge t h')).toContain('no consumer group')
})
