// Generated values go through every block and every hand-over. Each comes back equal, or is refused with its path.
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import type { Ending, Workflow, WorkflowContext } from '../../src/index.ts'
import { effort } from '../levels/level.ts'

/** Texts that look like the codec's marks. */
const lookalikes = [
  '[\t \t',
  '1\t \t',
  '\0c1',
  '\0',
  'build',
  '"1970-01-01T00:00:00.001Z" \t',
  '\ud800',
  '\\',
]
const text = fc.oneof(fc.string({ unit: 'grapheme', maxLength: 5 }), fc.constantFrom(...lookalikes))
const finite = fc.double({ noNaN: true, noDefaultInfinity: true }).map((number) => number + 0)
const bigint = fc.oneof(fc.bigInt(), fc.bigInt(-5n, 5n))
const leaves = [fc.constant(null), fc.boolean(), finite, text, bigint, fc.date({ noInvalidDate: true })]
const binary = [
  fc.uint8Array({ maxLength: 3 }).map((bytes) => Buffer.from(bytes)),
  fc.int16Array({ maxLength: 3 }),
  fc.bigInt64Array({ maxLength: 3 }),
]

function treeOf(kinds: readonly fc.Arbitrary<unknown>[], depth = 3): fc.Arbitrary<unknown> {
  if (depth === 0) return fc.oneof(...kinds)
  const [part, few] = [treeOf(kinds, depth - 1), { maxLength: 3 }]
  return fc.oneof(
    fc.oneof(...kinds),
    fc.array(part, few),
    fc.array(fc.tuple(text, part), few).map((pairs) => Object.fromEntries(pairs)),
    fc.array(fc.tuple(part, part), few).map((pairs) => new Map(pairs)),
    fc.array(part, few).map((items) => new Set(items)),
  )
}

const circle: unknown[] = []
circle.push(circle)
const misfits = [Number.NaN, new Date('x'), Object.assign(new Error('no'), { code: 1 }), /a/, circle]

/** Two clients of one store. A handler produces `given()`, and reports what it received to `got`. */
interface Scene {
  readonly near: Althing
  readonly far: Althing
  given(this: void): unknown
  got(this: void, value: unknown): void
}

/** Returns what came back, or nothing if a handler reports it. */
type Trip = (value: unknown, id: string) => Promise<unknown>
type Way = (scene: Scene) => Trip | Promise<Trip>

async function firstData(messages: AsyncIterable<{ readonly data: unknown }>): Promise<unknown> {
  for await (const { data } of messages) return data
  throw new Error('there is no message')
}

async function report(messages: AsyncIterable<{ readonly data: unknown }>, got: Scene['got']): Promise<void> {
  for await (const { data } of messages) got(data)
}

async function resultOf({ world }: Althing, flow: Workflow, id: string): Promise<unknown> {
  for (; ; await sleep(world, 50)) {
    const { state, parked } = await flow.status(id)
    if (parked !== undefined) throw new Error(parked)
    if (state !== 'running') return await flow.result(id)
  }
}

/** The workflow runs in the other client. */
const inWorkflow =
  (
    body: (workflow: WorkflowContext, input: unknown, scene: Scene) => Promise<unknown>,
    hasInput = false,
  ): Way =>
  (scene) => {
    scene.far.workflows.open('flow', (workflow, input) => body(workflow, input, scene))
    scene.far.workflows.open('child', async (_, input) => input)
    const flow = scene.near.workflows.open('flow')
    return async (value, id) => {
      await flow.start(hasInput ? value : undefined, { id })
      return await resultOf(scene.near, flow, id)
    }
  }

const blocks: Record<string, Way> = {
  store:
    ({ near, far }) =>
    async (value, id) => {
      await near.store.put(id, value)
      const read = (await far.store.get(id))?.value
      const { succeeded } = await far.store.transaction().if(id, 'value', '=', read).commit()
      return succeeded ? read : 'its bytes differ'
    },
  'an atomic value':
    ({ near, far }) =>
    async (value, id) => {
      await near.atomics.value(id).set(value)
      return await far.atomics.value(id).get()
    },
  'a cache':
    ({ near, far }) =>
    async (value, id) => {
      await near.caches.open('a').set(id, value)
      expect(await near.caches.open('a').get(id)).toEqual(value)
      return await far.caches.open('a').get(id)
    },
  'a topic, and a stream to another': async ({ near, far }) => {
    await far.streams.run('a', (flow) => flow.from(far.topics.open('a')).to(far.topics.open('b')))
    const messages = near.topics.open('b').read()[Symbol.asyncIterator]()
    return async (value) => {
      await near.topics.open('a').publish(value)
      return (await messages.next()).value.data
    }
  },
  'an event store': ({ near, far }) => {
    const [writer, reader] = [near, far].map(({ topics }) => topics.events('a', { types: { a: {} } }))
    return async (data, id) => {
      await writer!.append(id, [{ type: 'a', data }], { expectedVersion: 0 })
      return await firstData(reader!.read(id))
    }
  },
  'a request on the bus': async ({ near, far, got }) => {
    await far.bus.reply('a', ({ data }) => got(data))
    return (value) => near.bus.request('a', value)
  },
  'a reply on the bus': async ({ near, far, given }) => {
    await far.bus.reply('a', given)
    return () => near.bus.request('a', null)
  },
  'a live stream':
    ({ near, far }) =>
    async (value, id) => {
      await near.bus.live<unknown>(id).produce({}, (output) => output.write(value))
      return (await far.bus.live(id).read())?.chunks[0]
    },
  "a job's data": ({ near, far, got }) => {
    far.queues.open('a').process(({ data }) => got(data))
    return async (value) => void (await near.queues.open('a').add(value))
  },
  "a job's result": ({ near, far, given }) => {
    far.queues.open('a').process(given)
    return async () => await (await near.queues.open('a').add(null)).result()
  },
  "a task's input": async ({ near, far, got }) => {
    await far.compute.work({ tasks: { got } })
    return (value) => near.compute.run('got', value)
  },
  "a task's result": async ({ near, far, given }) => {
    await far.compute.work({ tasks: { given } })
    return () => near.compute.run('given', null, { attempts: 1 })
  },
  once:
    ({ near, far, given }) =>
    async (_, key) => {
      await near.transactions.once('a', { key }, given)
      return await far.transactions.once('a', { key }, () => null)
    },
  "a workflow's input": inWorkflow(async (_, input) => input, true),
  "a workflow's result": inWorkflow(async (_, __, { given }) => given()),
  'a replayed step': inWorkflow(async (workflow, _, { given }) => {
    const result = await workflow.step('load', given)
    await workflow.sleep('rest', '1s')
    return result
  }),
  'a step, and a child': inWorkflow(async (workflow, _, { given, near }) =>
    workflow.child('child', near.workflows.open('child'), await workflow.transaction('load', given)),
  ),
  continueAsNew: inWorkflow(async (workflow, input, { given }) =>
    input === undefined ? workflow.continueAsNew(await workflow.step('load', given)) : input,
  ),
  'a signal, the published state and an update': ({ near, far }) => {
    far.workflows.open('flow', async (workflow) => {
      workflow.setState(await workflow.waitFor('a'))
      await (await workflow.waitForUpdate('ready')).reply(null)
      const { value, reply } = await workflow.waitForUpdate('echo')
      await reply(value)
    })
    const flow = near.workflows.open('flow')
    return async (value, id) => {
      await flow.signalWithStart(id, 'a', value)
      await flow.update(id, 'ready', null)
      return await flow.update(id, 'echo', await flow.state(id))
    }
  },
}

function openActors({ actors, queues, workflows, topics }: Althing, { given, got }: Scene) {
  const [jobs, flow, topic] = [queues.open('jobs'), workflows.open('flow'), topics.open('news')]
  const others = actors.open('others', {
    state: {},
    partitions: 1,
    methods: { got: (_, value) => got(value) },
  })
  const rows = actors.open('rows', {
    state: { row: null as unknown },
    partitions: 1,
    targets: [jobs, flow, topic],
    methods: {
      got: (_, value: unknown) => got(value),
      given,
      tell: (self) => self.tell('bob', 'got', given()),
      send: (self) => self.send(others, 'bob', 'got', given()),
      timer: (self) => self.timers.set('got', { after: '2s', input: given() }),
      job: (self) => self.addJob(jobs, given(), { onEnd: 'ended' }),
      workflow: (self) => self.startWorkflow(flow, given(), { onEnd: 'ended' }),
      publish: (self) => self.publish(topic, given()),
      ended: (_, { result }: Ending) => got(result),
      set: (self) => self.set('row', given()),
      state: (self) => self.state.row,
      collect(self) {
        self.list('list').push(given())
        self.map('map').set('key', given())
      },
      collected: async (self) => [...(await self.list('list').slice(0)), await self.map('map').get('key')],
    },
  })
  return { rows, others }
}

type Rows = ReturnType<typeof openActors>['rows']

/** These freeze what they keep, which binary data does not allow. */
const frozenTrips: Record<string, (rows: Rows, id: string, near: Althing) => Promise<unknown>> = {
  async 'state, awake, packed and asleep'(rows, id, { world }) {
    await rows.call(id, 'set')
    const seen = []
    for (const pauseMs of [0, 500, 4_000]) {
      await sleep(world, pauseMs)
      seen.push(await rows.call(id, 'state'))
    }
    expect(seen.slice(1)).toEqual(seen.slice(0, 2))
    return seen[2]
  },
  async 'a list and a map'(rows, id) {
    await rows.call(id, 'collect')
    const [item, entry] = await rows.call(id, 'collected')
    expect(item).toEqual(entry)
    return item
  },
}

const actorTrips: Record<
  string,
  (rows: Rows, id: string, near: Althing, value: unknown) => Promise<unknown>
> = {
  ...frozenTrips,
  'an input': (rows, id, _, value) => rows.call(id, 'got', value),
  'a result': (rows, id) => rows.call(id, 'given'),
  async 'a repeated result'(rows, id) {
    await rows.call(id, 'given', undefined, { key: 'once' })
    return await rows.call(id, 'given', undefined, { key: 'once' })
  },
  'a tell from outside': (rows, id, _, value) => rows.tell(id, 'got', value),
  'a tell': (rows, id) => rows.call(id, 'tell'),
  'a tell to another type': (rows, id) => rows.call(id, 'send'),
  'a timer': (rows, id) => rows.call(id, 'timer'),
  'a job, and its ending': (rows, id) => rows.call(id, 'job'),
  'a workflow, and its ending': (rows, id) => rows.call(id, 'workflow'),
  'a message': (rows, id) => rows.call(id, 'publish'),
}

const throughActors =
  (trip: (typeof actorTrips)[string], isNear: boolean): Way =>
  async (scene) => {
    const { near, far, got } = scene
    const hosted = openActors(near, scene)
    await Promise.all([hosted.rows.host({ idle: '1s' }), hosted.others.host()])
    far.queues.open('jobs').process(({ data }) => data)
    far.workflows.open('flow', async (_, input) => input)
    if (trip === actorTrips['a message']) void report(far.topics.open('news').read(), got)
    const { rows } = isNear ? hosted : openActors(far, scene)
    return (value, id) => trip(rows, id, near, value)
  }

/** Shows types, and the order of a collection. */
const shown = (value: unknown): string => inspect(value, { depth: null })

function check(way: Way, kinds: readonly fc.Arbitrary<unknown>[]): Promise<void> {
  return simulate(async ({ store, world }) => {
    const client = () => new Althing(store, world)
    let [value, arrived, count] = [undefined as unknown, Promise.withResolvers<unknown>(), 0]
    const trip = await way({
      near: client(),
      far: client(),
      given: () => value,
      got: (received) => arrived.resolve(received),
    })
    const send = async (next: unknown): Promise<unknown> => {
      ;[value, arrived] = [next, Promise.withResolvers()]
      const returned = await trip(next, `id-${count++}`)
      return returned === undefined ? await arrived.promise : returned
    }
    const trees = await fc.sample(treeOf(kinds), { numRuns: effort(12, 300) })
    // One large value brings many shapes for the price of one trip.
    for (const tree of [...trees, await fc.sample(treeOf(kinds), { numRuns: 40 })])
      expect(shown(await send(tree))).toBe(shown(tree))
    for (const misfit of misfits)
      await expect(send({ good: new Set([1n]), bad: [0, misfit] })).rejects.toThrow('.bad[1]')
  })
}

test.each(Object.entries(blocks))('%s', (_, way) => check(way, [...leaves, ...binary]))

describe.each(['near', 'far'])('an actor that is %s', (place) => {
  test.each(Object.entries(actorTrips))('%s', (name, trip) =>
    check(throughActors(trip, place === 'near'), name in frozenTrips ? leaves : [...leaves, ...binary]),
  )
})
