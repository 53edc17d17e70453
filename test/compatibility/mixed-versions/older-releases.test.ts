// This release shares no work with a process that is older than the previous release.
import type * as current from 'althing'
import { describe, expect, test } from 'vitest'
import { sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { simulateBeside } from './fleet.test-support.ts'

type Note = (n: number) => void

interface Work {
  serve(althing: current.Althing, note: Note): unknown
  send(althing: current.Althing, n: number): Promise<unknown>
}

const actorsOf = ({ actors }: current.Althing, note: Note = () => {}) =>
  actors.open('notes', { state: {}, methods: { note: (_, n: number) => note(n) } })
const topicOf = ({ topics }: current.Althing) => topics.open<number>('notes', { partitions: 4 })

const kinds: Record<string, Work> = {
  'queue worker': {
    serve: ({ queues }, note) => queues.open<number>('notes').process(({ data }) => note(data)),
    send: ({ queues }, n) => queues.open<number>('notes').add(n),
  },
  'workflow worker': {
    serve: ({ workflows }, note) =>
      workflows.open('notes', (workflow, n: number) => workflow.step('note', () => note(n))),
    send: ({ workflows }, n) => workflows.open<number>('notes').start(n),
  },
  'actor host': {
    serve: (althing, note) => actorsOf(althing, note).host(),
    send: (althing, n) => actorsOf(althing).call(`id-${n}`, 'note', n),
  },
  consumer: {
    async serve(althing, note) {
      for await (const { data } of topicOf(althing).consume('group')) note(data)
    },
    send: (althing, n) => topicOf(althing).publish(n, { key: `${n}` }),
  },
  'stream job': {
    serve: (althing, note) =>
      althing.streams.run('notes', (flow) =>
        flow
          .from(topicOf(althing))
          .map((n) => (note(n), n))
          .to(althing.topics.open<number>('noted')),
      ),
    send: (althing, n) => topicOf(althing).publish(n, { key: `${n}` }),
  },
}

const numbers = (from: number): number[] => Array.from({ length: 12 }, (_, n) => from + n)
const sorted = (noted: readonly number[]): number[] => noted.toSorted((a, b) => a - b)

describe.for([
  { version: '0.6.0', commit: '9cfd5c5f', isLong: false },
  { version: '0.5.0', commit: '3928da52', isLong: true },
])('beside $version', ({ version, commit, isLong }) => {
  const tags = isLong ? ['long'] : []

  test.for(Object.entries(kinds))(
    'the %s takes no work and says why, until the old one has stopped',
    { tags },
    async ([, { serve, send }], context) => {
      await simulateBeside(commit, context, async ({ world, start }) => {
        const [old, oldSender] = [await start('old'), await start('old')]
        const [now, sender] = [await start('new'), await start('new')]
        const noted = { old: [] as number[], now: [] as number[] }
        void serve(old.althing, (n) => void noted.old.push(n))
        await sleep(world, 5_000)
        void serve(now.althing, (n) => void noted.now.push(n))
        await sleep(world, 90_000)
        for (const n of numbers(0)) await send(oldSender.althing, n)
        await sleep(world, 5_000)
        expect([sorted(noted.old), noted.now]).toEqual([numbers(0), []])
        const refusal = expect.stringMatching(
          new RegExp(
            `refusing to start work.*incompatible-peer.*\\(${version}\\).*Upgrade from an older release`,
          ),
        )
        expect(now.logged).toEqual([refusal, refusal])

        await Promise.all([old.althing.close(), oldSender.althing.close()])
        await sleep(world, 5_000)
        for (const n of numbers(100)) await send(sender.althing, n)
        await sleep(world, 5_000)
        expect(sorted(noted.now)).toEqual(numbers(100))
      })
    },
  )

  test('a worker takes over from a crashed one, and serves other queues meanwhile', {
    tags,
  }, async (context) => {
    await simulateBeside(commit, context, async ({ world, start }) => {
      const old = await start('old')
      const held = old.althing.queues.open('held', { attempts: 3 })
      held.process(() => new Promise(() => {}))
      await held.add(1, { id: 'a' })
      await sleep(world, 1_000)
      const { queues } = (await start('new')).althing
      const [taken, other] = [queues.open('held', { attempts: 3 }), queues.open('other')]
      for (const queue of [taken, other]) queue.process(() => 'done')
      await other.add(1, { id: 'b' })
      expect(await other.result('b')).toBe('done')
      old.crash()
      expect(await taken.result('a')).toBe('done')
    })
  })

  test('a process that is waiting can close', { tags }, async (context) => {
    await simulateBeside(commit, context, async ({ world, start }) => {
      await actorsOf((await start('old')).althing).host()
      const { althing } = await start('new')
      const hosting = actorsOf(althing)
        .host()
        .catch((error: unknown) => error)
      await sleep(world, 5_000)
      await althing.close()
      expect(await hosting).toMatchObject({ code: expect.stringMatching(/closed|aborted/) })
    })
  })
})
