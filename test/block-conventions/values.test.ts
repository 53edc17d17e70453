// Dates and lost parts in every block.
import { deserialize, serialize } from 'node:v8'
import { describe, expect, onTestFinished, test } from 'vitest'
import { z } from 'zod'
import { runCommand } from '../../src/programs/command/command-run.test-support.ts'
import { exactJson, parseExactJson } from '../../src/core/base/exact-json.ts'
import { type Althing, open } from '../../src/index.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'

const text = new Date(1).toISOString()
const lookalike = { type: 'Buffer', data: [0, 255] }
const value = { at: new Date(1), text, bytes: Buffer.from([0, 255]), lookalike }
const asText = { at: text, text, bytes: lookalike, lookalike }
/** Keeps types, but not the identity by which a date or buffer that was read keeps its mark. */
const copied = (input: unknown): unknown => deserialize(serialize(input))
const echo = (input: unknown) => input

async function opened(): Promise<Althing> {
  const althing = await open('memory:', { accept: ['durable'] })
  onTestFinished(() => althing.close())
  return althing
}

async function firstData(messages: AsyncIterable<{ readonly data: unknown }>): Promise<unknown> {
  for await (const { data } of messages) return data
  throw new Error('there is no message')
}

/** Each hands the value to a block, and returns what comes back. */
const trips: Record<string, (althing: Althing, value: unknown) => Promise<unknown>> = {
  async store({ store }, value) {
    await store.put('a', value)
    return (await store.get('a'))?.value
  },
  async cache({ caches }, value) {
    await caches.open('a').set('a', value)
    return await caches.open('a').get('a')
  },
  async topic({ topics }, value) {
    await topics.open('a').publish(value)
    return await firstData(topics.open('a').read())
  },
  async 'topic transaction'({ topics }, value) {
    await topics.transaction((tx) => tx.put('a', value))
    return await topics.transaction((tx) => tx.get('a'))
  },
  async events({ topics }, data) {
    const events = topics.events('a', { types: { a: {} } })
    await events.append('a', [{ type: 'a', data }], { expectedVersion: 0 })
    return await firstData(events.read('a'))
  },
  async stream({ topics, streams }, value) {
    await topics.open('a').publish(value)
    await streams.run('a', (flow) => flow.from(topics.open('a')).to(topics.open('b')))
    return await firstData(topics.open('b').read())
  },
  async bus({ bus }, value) {
    await bus.reply('a', ({ data }) => copied(data))
    return await bus.request('a', value)
  },
  async queue({ queues }, value) {
    queues.open('a').process(({ data }) => copied(data))
    return await (await queues.open('a').add(value)).result()
  },
  workflow: ({ workflows }, value) =>
    workflows.open('a', (workflow, input) => workflow.step('a', () => copied(input))).run(value),
  async task({ compute }, value) {
    await compute.work({ tasks: { echo } })
    return await compute.run('echo', value)
  },
  async atomic({ atomics }, value) {
    await atomics.value('a').set(value)
    return await atomics.value('a').get()
  },
}

describe.each(Object.entries(trips))('%s', (_, trip) => {
  test('keeps a date and a buffer, and leaves text alone', async () => {
    expect(await trip(await opened(), value)).toEqual(value)
  })

  test.each([new Error('no'), Number.NaN, new Date('x')])('refuses %s', async (part) => {
    await expect(trip(await opened(), { part })).rejects.toMatchObject({ code: 'invalid-argument' })
  })
})

test("a cache's loader and its later readers get the same date", async () => {
  const { caches } = await opened()
  expect(await caches.open('a').getOrLoad('a', () => value)).toEqual(value)
  expect(await caches.open('a').get('a')).toEqual(value)
})

test.each([
  [z.date(), value.at],
  [z.coerce.date(), text],
  [z.string().transform((given) => new Date(given)), text],
])("a topic's schema gets a date in the form that it accepts (%#)", async (schema, given) => {
  const topic = (await opened()).topics.open<unknown>('a', { schema })
  await topic.publish(given)
  expect(await firstData(topic.read())).toEqual(value.at)
})

test('the stored form never changes, and marks nothing in the JSON of outsiders', () => {
  const stored =
    '{"at":"1970-01-01T00:00:00.001Z" \t,"text":"1970-01-01T00:00:00.001Z","bytes":{"type":"Buffer" \t,"data":[0,255]},"lookalike":{"type":"Buffer","data":[0,255]}}'
  for (const dialect of ['internal+dates', 'lossless+dates', 'shared+dates', 'store+dates'] as const) {
    expect(exactJson(value, dialect)).toBe(stored)
    expect(parseExactJson(stored, dialect)).toEqual(value)
  }
  expect(parseExactJson(stored, 'shared')).toEqual(asText)
})

async function folderWithDates(): Promise<string> {
  const url = `file:${scratchFolder('dates')}`
  await using althing = await open(url)
  for (const name of ['store', 'cache', 'topic', 'atomic']) await trips[name]?.(althing, value)
  await althing.queues.open('a').add(value)
  return url
}

test('--json prints a kept date as text', async () => {
  const { out } = await runCommand(['caches', 'get', 'a', 'a', '--json', '--url', await folderWithDates()])
  expect(JSON.parse(out).value).toEqual(asText)
})
