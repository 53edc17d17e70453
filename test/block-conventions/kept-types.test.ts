// The edges of values that keep their types. `test/seams/values.test.ts` sends them through every block.
import { expect, expectTypeOf, onTestFinished, test } from 'vitest'
import { z } from 'zod'
import { runCommand } from '../../src/programs/command/command-run.test-support.ts'
import { exactJson, parseExactJson } from '../../src/core/base/exact-json.ts'
import { type Althing, open, type Stored, type WorkflowContext } from '../../src/index.ts'
import { replayWorkflow } from '../../src/programs/testing/workflows/index.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'

const value = () => ({
  map: new Map([['a', 1n]]),
  set: new Set<number>(),
  vector: Float32Array.of(0.5),
  id: 7n,
})
const asPlain = { map: [['a', 1]], set: [], vector: [0.5], id: 7 }

async function opened(): Promise<Althing> {
  const althing = await open('memory:', { accept: ['durable'] })
  onTestFinished(() => althing.close())
  return althing
}

test('the stored forms never change, and are plain JSON to other programs', () => {
  const own = '{"map":[\t \t["a",1\t]],"set":[\t  \t],"vector":[\t    \t0.5],"id":7\t}'
  const shared = '{"map":[\t \t["a",1\t \t]],"set":[\t  \t],"vector":[\t    \t0.5],"id":7\t \t}'
  expect([exactJson(value(), 'internal+dates+types'), exactJson(value(), 'store+dates+types')]).toEqual([
    own,
    shared,
  ])
  expect([parseExactJson(own), parseExactJson(shared, 'store')]).toEqual([value(), value()])
  expect([JSON.parse(own), parseExactJson(shared, 'shared')]).toEqual([asPlain, asPlain])
  expect(exactJson(parseExactJson(own), 'shared')).toBe(JSON.stringify(asPlain))
  expect(parseExactJson(JSON.stringify(asPlain, null, '\t'), 'store')).toEqual(asPlain)
})

test('a refusal names the key of a Map, and the place in a Set', async () => {
  const { store } = await opened()
  await expect(store.put('a', { hits: new Map([['b', new Set([1, Number.NaN])]]) })).rejects.toThrow(
    'value.hits.get("b")[1] is',
  )
})

test('a message type with a schema, which sees plain JSON, refuses a Map', async () => {
  const { topics } = await opened()
  const events = topics.events('a', { types: { a: { schema: z.any() } } })
  await expect(events.append('a', [{ type: 'a', data: value() }], { expectedVersion: 0 })).rejects.toThrow(
    'data.map',
  )
})

test('a job may end with a fetch', async () => {
  const queue = (await opened()).queues.open('a')
  queue.process(() => new Response('ok'))
  await expect((await queue.add(1)).result()).resolves.toBeDefined()
})

test("a cache's callers get their own Map", async () => {
  const cache = (await opened()).caches.open<Map<string, bigint>>('a')
  ;(await cache.getOrLoad('a', () => value().map))?.clear()
  expect(await cache.get('a')).toEqual(value().map)
})

test('a history that was saved as JSON replays with its Map', async () => {
  const body = async (workflow: WorkflowContext) => {
    const hits = await workflow.step('search', () => new Map([['a', 'read']]))
    await workflow.step(hits.get('a') ?? 'lost', () => {})
  }
  const flow = (await opened()).workflows.open('a', body)
  await flow.run(null, { id: 'a' })
  await expect(
    replayWorkflow(body, JSON.parse(JSON.stringify(await flow.history('a')))),
  ).resolves.not.toThrow()
})

test("an actor's Set cannot change behind the store's back, and its effects must fit their targets", async () => {
  const { actors, queues, topics } = await opened()
  const [jobs, news] = [queues.open<string, number>('jobs'), topics.open<string>('news')]
  jobs.process(({ data }) => data.length)
  const users = actors.open('users', {
    state: { tags: new Set<string>() },
    targets: [jobs, news],
    methods: {
      mutate: (self) => void self.state.tags.add('a'),
      tag: (self) => self.set('tags', new Set(self.state.tags).add('a')),
      size: (self) => self.state.tags.size,
      job: (self, length: number) => self.addJob(jobs, 'x'.repeat(length), { id: 'a' }),
      publish: (self, length: number) => self.publish(news, 'x'.repeat(length)),
    },
  })
  await users.host()
  await expect(users.call('a', 'mutate')).rejects.toThrow('frozen')
  await users.call('a', 'tag')
  expect([await users.call('a', 'size'), await users.call('b', 'size')]).toEqual([1, 0])
  for (const method of ['job', 'publish'] as const) {
    await expect(users.call('a', method, 1_020_000)).rejects.toMatchObject({ code: 'too-large' })
    await users.call('a', method, 982_000)
  }
  expect(await jobs.result('a')).toBe(982_000)
})

class User {
  readonly name = 'ada'
  readonly home = new URL('file:///home')
  readonly seen = new Map([['a', new Date(1)]])

  greet(): string {
    return `hello, ${this.name}`
  }
}

test("the type of a step's result shows what is lost", async () => {
  await using althing = await open('memory:', { accept: ['durable'] })
  const helper = <Result>(workflow: WorkflowContext, run: () => Result): Promise<Result> =>
    workflow.step('any', run)
  const flow = althing.workflows.open('a', async (workflow) => {
    const user = await workflow.step('load', () => new User())
    expectTypeOf(user).toEqualTypeOf<{
      readonly name: 'ada'
      readonly home: string
      readonly seen: Map<string, Date>
    }>()
    const reply = await workflow.step('fetch', async () => new Response())
    expectTypeOf<keyof typeof reply>().toEqualTypeOf<'ok' | 'status'>()
    // @ts-expect-error The method is gone.
    return [user, user.greet, await helper(workflow, () => 1)]
  })
  expect(await flow.run(null)).toEqual([{ ...new User(), home: 'file:///home' }, null, 1])
  type Tree = { readonly leaf: User } | readonly Tree[]
  expectTypeOf<Stored<Tree>>().toExtend<object>()
  expectTypeOf<Stored<[undefined, unknown, bigint]>>().toEqualTypeOf<[null, unknown, bigint]>()
})

async function folderWithValues(): Promise<string> {
  const url = `file:${scratchFolder('types')}`
  await using althing = await open(url)
  await althing.store.put('a', value())
  await althing.caches.open('a').set('a', value())
  await althing.queues.open('a').add(value())
  return url
}

test('--json prints collections as arrays', async () => {
  const { out } = await runCommand(['caches', 'get', 'a', 'a', '--json', '--url', await folderWithValues()])
  expect(out).toContain(JSON.stringify(asPlain))
})
