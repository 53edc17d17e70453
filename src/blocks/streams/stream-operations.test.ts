import { expect, test } from 'vitest'
import { z } from 'zod'
import { pollUntil } from '../../core/contracts/waiting.ts'
import type { OperationContext, Operation } from '../../core/block/operation.ts'
import { type Althing, open } from '../althing.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import type { Flow } from './stream.ts'
import { operations } from './stream-operations.ts'

type Name = keyof typeof operations

async function simulated(body: (althing: Althing) => Promise<void>): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  let isDone = false
  simulation.process('app', async (world) => {
    const althing = await open('file:data', { world })
    await body(althing)
    await althing.close()
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 600_000 })
}

/** Calls operations on the job `visits`: as a node does, or with `openDisk` as a command does. */
function operatorAt({ raw: store, world }: Althing, openDisk?: OperationContext['openDisk']) {
  const ask = async (called: Name, given: object = {}) => {
    const operation = operations[called] as Operation
    const defaults = { name: 'visits', operator: 'seen', key: 'ann', savepoint: 'before' }
    const input = z.object(operation.input).parse({ ...defaults, ...given })
    const answer = await operation.run({ store, world, openDisk } as OperationContext, input, {})
    const json = operation.answer.parse(JSON.parse(JSON.stringify(answer)))
    return { json, text: operation.show?.(answer, input, 0) ?? '' }
  }
  const until = async (text: string) => {
    const isShown = async () => (await ask('show')).text.includes(text)
    expect(await pollUntil(world, isShown, { everyMs: 200, timeoutMs: 30_000 }), text).toBe(true)
  }
  return { ask, until }
}

/** Partition 0 has one event, partition 1 none. */
async function visits({ topics, streams }: Althing, state: unknown, checkpoints = 'store') {
  const clicks = topics.open<number>('clicks', { partitions: 2 })
  await clicks.publish(61_000, { partition: 0 })
  const pipeline = (flow: Flow) =>
    flow
      .from(clicks, { time: (timeMs) => timeMs, maxDelay: 0 })
      .keyBy(() => 'ann')
      .aggregate('seen', { initial: () => state, add: (total) => total })
  return { clicks, job: await streams.run('visits', pipeline, { partitions: 1, checkpoints }) }
}

test('an operator finds the partition that holds the watermark back, reads state, and retires the job', async () => {
  await simulated(async (althing) => {
    const { ask, until } = operatorAt(althing)
    const state = [new Map([[1n, new Set([new Date(0)])]]), { low: -Infinity, raw: Uint8Array.of(255) }]
    const { clicks, job } = await visits(althing, state)
    await until('seen: the watermark waits for partition 1 of clicks, which has had no event')
    await clicks.publish(121_000, { partition: 1 })
    await until('seen: the watermark waits for partition 0 of clicks, which is 1m behind')
    await expect(ask('remove')).rejects.toMatchObject({ code: 'conflict' })
    expect((await ask('savepoint', { stop: true })).text).toContain('visits is stopped')
    await job.done
    expect((await ask('list')).json).toMatchObject([{ name: 'visits', status: 'stopped' }])
    expect((await ask('state')).json).toEqual({
      state: [
        { $map: [[{ $bigint: '1' }, { $set: [{ $date: '1970-01-01T00:00:00.000Z' }] }]] },
        { low: { $number: '-Infinity' }, raw: { $bytes: '/w==' } },
      ],
    })
    expect(await ask('state', { key: 'bob' })).toEqual({ json: {}, text: 'seen has no state for bob\n' })
    await ask('remove')
    expect((await ask('savepoints')).json).toMatchObject([{ name: 'before', job: 'visits' }])
    await ask('removeSavepoint')
    expect([(await ask('list')).json, (await ask('savepoints')).json]).toEqual([[], []])
  })
})

test('a node refuses all that needs the files of a job, before it changes anything', async () => {
  await simulated(async (althing) => {
    const { raw, world } = althing
    const node = operatorAt(althing)
    const { job } = await visits(althing, 7, 'file:state')
    await node.until('has had no event')
    await althing.streams.savepoint('visits', 'before')
    await job.close()
    const stored = async () => [
      (await raw.range({ key: '/althing/streams/', end: '/althing/streams0' })).kvs,
      await althing.topics.list(),
      await world.disk.list('state'),
    ]
    const before = await stored()
    for (const called of ['state', 'savepoint', 'removeSavepoint', 'remove'] as const)
      await expect(node.ask(called), called).rejects.toThrow('a node does not open for API callers')
    expect(await stored()).toEqual(before)
  })
})

test('a record with more partitions than a job can have is refused', async () => {
  await simulated(async (althing) => {
    const stages = [{ name: 'seen', shape: { kind: 'aggregate' }, partitions: 101, inputs: [], sinks: [] }]
    const value = Buffer.from(JSON.stringify({ id: 'a', checkpoints: 'store', stages }))
    await althing.raw.txn({ then: [{ op: 'put', key: '/althing/streams/jobs/visits/job', value }] })
    await expect(operatorAt(althing).ask('show')).rejects.toThrow('101 partitions')
  })
})
