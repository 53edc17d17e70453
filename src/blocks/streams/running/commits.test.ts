// The commit through a log's own transactions, on a model of them that fails at each step. test/processes/streams-kafka.test.ts has the real broker.
import { expect, test } from 'vitest'
import { seedsUpTo } from '../../../../test/levels/level.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Log, NativeTransactions } from '../../../core/contracts/log.ts'
import { pause, pollUntil } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { Simulation } from '../../../testing/world/simulation.ts'
import { Althing, open } from '../../althing.ts'
import { all } from '../../topics/changed-log.test-support.ts'
import { aggregates } from '../aggregates.ts'
import { instancesOf, JobView } from '../jobs/job-records.ts'
import type { JobOptions } from '../stream-types.ts'

type Fault = 'before' | 'after' | 'stall' | undefined

class Broker {
  readonly groups = new Map<string, { epoch: number; committed?: number; busy?: Promise<unknown> }>()
  readonly faults = new Set<Fault>()
  draw: (hasRecords: boolean) => Fault = () => undefined

  on(log: Log, world: World): NativeTransactions {
    const writer: NativeTransactions['writer'] = async (name, of) => {
      const group = this.groups.get(`${name}/${of.partition}`) ?? { epoch: 0 }
      this.groups.set(`${name}/${of.partition}`, group)
      const epoch = ++group.epoch
      await group.busy
      return {
        committed: group.committed,
        close: async () => {},
        commit: async (appends, next) => {
          const fault = this.draw(appends.length > 0)
          this.faults.add(fault)
          await pause(world, fault === 'stall' ? 3_000 : 20)
          if (epoch !== group.epoch) throw refusal('stale-token', 'fenced')
          if (fault === 'before') throw noAnswer()
          group.committed = next
          group.busy = (async () => {
            for (const { records, ...to } of appends) await log.append(to, { records })
          })()
          await group.busy
          if (fault === 'after') throw noAnswer()
        },
      }
    }
    return { writer }
  }
}

const noAnswer = () => new AlthingError('unavailable', 'no answer', { outcome: 'unknown' })

async function onBroker(seed: number, body: (althing: Althing, broker: Broker) => Promise<void>) {
  const simulation = new Simulation({ seed })
  let isDone = false
  simulation.process('app', async (world) => {
    await using base = await open('file:data', { world })
    const openLog = base.raw.openLog?.bind(base.raw) as () => Promise<Log>
    const broker = new Broker()
    const plain = await openLog()
    base.raw.openLog = async () => {
      const log = await openLog()
      const capabilities = { ...log.capabilities, transactions: 'native' }
      return Object.assign(log, { capabilities, native: broker.on(plain, world) })
    }
    await body(new Althing(base.raw, world), broker)
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 3_600_000 })
}

function count(althing: Althing, name: string, options?: JobOptions) {
  const { topics, streams } = althing
  return streams.run(
    name,
    (flow) =>
      flow
        .from(topics.open<number>('in', { partitions: 2 }))
        .keyBy((n) => n % 3)
        .aggregate('n', aggregates.count())
        .to(topics.open('out', { partitions: 1 })),
    { partitions: 2, ttl: '2s', ...options },
  )
}

/** Waits for so many results, and for any that might follow. */
async function countsOf({ topics, world }: Althing, total: number): Promise<unknown[][]> {
  const read = () => all(topics.open('out', { partitions: 1 }).read({ until: 'end' }))
  await pollUntil(world, async () => (await read()).length >= total, { everyMs: 500, timeoutMs: 120_000 })
  await pause(world, 10_000)
  const results = await read()
  return ['0', '1', '2'].map((own) => results.filter(({ key }) => key === own).map(({ data }) => data))
}

const upTo = (length: number) => Array.from({ length }, (_, i) => i + 1)

test.each(seedsUpTo(1, 3))(
  'each event counts once, through failed commits, former owners and a savepoint (%i)',
  (seed) =>
    onBroker(seed, async (althing, broker) => {
      const { world, raw } = althing
      const faults: Fault[] = ['before', 'after', 'stall']
      broker.draw = () => faults[world.random.integer(0, 9)]
      const others = [new Althing(raw, world), new Althing(raw, world)]
      for (const each of others) await count(each, 'first')
      for (let n = 0; n < 90; n++) {
        await althing.topics.open('in', { partitions: 2 }).publish(n)
        await pause(world, 200)
        const { members } = await JobView.read(raw, 'first', {})
        const expelled = members[world.random.integer(0, 1)]
        if (n % 10 === 0 && expelled !== undefined) await raw.revokeLease(expelled.lease)
        if (n !== 70) continue
        await althing.streams.savepoint('first', 'saved', { stop: true })
        await count(althing, 'second', { savepoint: 'saved' })
      }
      expect(await countsOf(althing, 90)).toEqual([upTo(30), upTo(30), upTo(30)])
      expect(broker.faults.size).toBe(4)
    }),
)

test('a job whose last commit the log has forgotten stops, until it is allowed to repeat', () =>
  onBroker(1, async (althing, broker) => {
    const { world, raw } = althing
    await althing.topics.open('in', { partitions: 2 }).publish(0)
    broker.draw = (hasRecords) => (hasRecords ? 'before' : undefined)
    const job = await count(althing, 'job')
    await pause(world, 5_000)
    await job.close()
    const view = await JobView.read(raw, 'job', {})
    expect(instancesOf(view.job.stages).some((id) => view.checkpointOf(id)?.prepared)).toBe(true)
    broker.groups.clear()
    broker.draw = () => undefined
    await expect((await count(althing, 'job')).done).rejects.toThrow('Kafka no longer knows')
    await count(althing, 'job', { delivery: 'at-least-once' })
    expect(await countsOf(althing, 1)).toEqual([[1], [], []])
  }))

test('a job that was made at-least-once uses no transactions, and has no savepoints', () =>
  onBroker(1, async (althing, broker) => {
    await althing.topics.open('in', { partitions: 2 }).publish(0)
    await count(althing, 'job', { delivery: 'at-least-once' })
    expect(await countsOf(althing, 1)).toEqual([[1], [], []])
    expect(broker.groups.size).toBe(0)
    await expect(althing.streams.savepoint('job', 'saved')).rejects.toThrow('at least once')
  }))
