import { expect, onTestFinished, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'

const text = '2020-01-02T03:04:05.678Z'
let bytes: Buffer[] = []
const row = () => ({
  at: [new Date(text)],
  text,
  tabbed: `"${text}"\t`,
  bytes: bytes.map((each) => Buffer.from(each)),
})

/** The caller is not the host, so values cross a connection. */
async function actor(althing: Althing, got: (value: unknown) => void, copyValues = false) {
  const jobs = althing.queues.open('effects')
  jobs.process(({ data }) => got(data))
  const define = () =>
    althing.actors.open('rows', {
      state: { row: null as unknown },
      partitions: 1,
      copyValues,
      targets: [jobs],
      methods: {
        got: (_, value: unknown) => got(value),
        row,
        tell: (self) => self.tell('bob', 'got', row()),
        timer: (self) => self.timers.set('got', { after: '5s', input: row() }),
        job: (self) => self.addJob(jobs, row()),
        store(self) {
          self.set('row', row())
          self.list('list').push(row())
          self.map('map').set('key', row())
        },
        load: async (self) => [
          self.state.row,
          ...(await self.list('list').slice(0)),
          await self.map('map').get('key'),
        ],
      },
    })
  const host = define()
  await host.host({ idle: '1s' })
  return copyValues ? host : define()
}

const ways: Record<string, (althing: Althing, got: (value: unknown) => void) => Promise<unknown>> = {
  async "a job's data and result"({ queues }, got) {
    queues.open('rows').process(({ data }) => data)
    got(await (await queues.open('rows').add(row())).result())
  },
  "a workflow's input and result": ({ workflows }, got) =>
    workflows
      .open('rows', async (_, input: unknown) => input)
      .run(row())
      .then(got),
  'a replayed step': ({ workflows }, got) =>
    workflows
      .open('rows', async (saga) => {
        const loaded = await saga.step('load', row)
        await saga.sleep('rest', '1m')
        got(loaded)
      })
      .start(null),
  async 'a signal'({ workflows }, got) {
    const flow = workflows.open('rows', async (saga) => got(await saga.waitFor('row')))
    await flow.start(null, { id: 'a' })
    await flow.signal('a', 'row', row())
  },
  async once({ transactions }, got) {
    await transactions.once('rows', { key: 'a' }, row)
    got(await transactions.once('rows', { key: 'a' }, () => null))
  },
  "an actor's input": async (...given) => (await actor(...given)).call('ada', 'got', row()),
  "an actor's result": async (althing, got) => got(await (await actor(althing, got)).call('ada', 'row')),
  'a copied result': async (althing, got) => got(await (await actor(althing, got, true)).call('ada', 'row')),
  'a tell from outside': async (...given) => (await actor(...given)).tell('ada', 'got', row()),
  "an actor's tell": async (...given) => (await actor(...given)).call('ada', 'tell'),
  "an actor's timer": async (...given) => (await actor(...given)).call('ada', 'timer'),
  "an actor's job": async (...given) => (await actor(...given)).call('ada', 'job'),
}

test("an actor's state and collections keep dates", () =>
  simulate(async ({ store, world }) => {
    const rows = await actor(new Althing(store, world), () => {})
    await rows.call('ada', 'store')
    await sleep(world, 5_000)
    expect(await rows.call('ada', 'load')).toEqual([row(), row(), row()])
  }))

test.each(Object.entries(ways))('%s keeps dates and buffers', (_, way) =>
  simulate(async ({ store, world }) => {
    bytes = [Buffer.from('é'), Buffer.alloc(0)]
    onTestFinished(() => void (bytes = []))
    const got = Promise.withResolvers<unknown>()
    await way(new Althing(store, world), got.resolve)
    expect(await got.promise).toEqual(row())
  }),
)
