// Counts the frames and bytes between the store and its clients. One operation must cost about the same in any fleet.
import { expect, test, vi } from 'vitest'
import { effort } from '../levels/level.ts'
import { open } from '../../src/blocks/althing.ts'
import * as blocks from '../../src/blocks/list.ts'
import { sleep, TestBed } from '../../src/core/block/test-bed.test-support.ts'
import { SimulatedConnection } from '../../src/testing/world/simulated-connection.ts'
import { type Workload, workloads } from './fleet-workloads.ts'

/** The operations whose cost grows with the fleet, and why. */
const broadcasts: Record<string, string> = {
  'bus: publish': 'each listening process matches subjects itself',
  'cache: set': 'each process must drop its copy',
  'config: set': 'each process holds the values',
  'cron: run': 'each instance takes the run unless it hears that another has',
  'discovery: register': 'each watcher holds the list of instances',
  'streams: checkpoint': "each member follows the job's checkpoints",
  'tree: set data, with recursive watches': 'a subtree is not one range of keys',
}

const uncounted: Record<string, string> = {
  alerts: 'runs in the nodes',
  gateway: 'its requests do not reach the store',
  sessions: 'its operations come over WebSockets',
  shards: 'its servers are measured in its own simulation',
  telemetry: 'only sends reports',
  transactions: 'its commit protocols run as workflows',
}

/** The warm-up gives each process its first call, which may open a lease or read a list. */
const warmUpGapMs = 30
/** A multiple of most background periods, so that the idle window cancels them. */
const periodMs = 5_000
/** These take their first lease late, for a report. A shared limit then reads up to 32 reports every 10 s. */
const [lateCache, lateLimit] = ['cache: get', 'resilience: take from a shared limit']
/** Smaller numbers count as these. */
const floors = { messages: 2, bytes: 200 }
type Unit = keyof typeof floors

async function measure(name: string, workload: Workload, size: number) {
  const [settleMs, windowMs] = [lateCache, lateLimit].includes(name)
    ? [12_000, 2 * periodMs]
    : [1_500, periodMs]
  // A limit's reports come at random times, and would drown out a few operations.
  const [operations, gapMs] = name === lateLimit ? [400, 20] : [25, 150]
  const { simulation } = new TestBed(1)
  let startMs = 0
  const warmUpMs = size * warmUpGapMs + settleMs
  let [ready, arrivals] = [0, 0]
  for (let index = 0; index < size; index++)
    simulation.process(`app-${index}`, async (world) => {
      const althing = await open('althing://node:7400', { world, traces: false })
      const operate = await workload({ althing, index, arrived: () => void arrivals++ })
      ready++
      while (startMs === 0) await sleep(world, 1_000)
      const until = (offsetMs: number) => sleep(world, Math.max(0, startMs + offsetMs - simulation.nowMs))
      await until(index * warmUpGapMs)
      await operate(`first-${index}`)
      for (let turn = index; turn < operations; turn += size) {
        await until(warmUpMs + (turn + 0.1) * gapMs)
        await operate(`key-${turn}`)
      }
    })
  await simulation.runUntil(() => ready === size)
  startMs = simulation.nowMs + 1_000
  await simulation.runUntil(startMs + warmUpMs)
  const count = async (): Promise<Record<Unit, number>> => {
    using send = vi.spyOn(SimulatedConnection.prototype, 'send')
    await simulation.runUntil(simulation.nowMs + windowMs)
    const frames = send.mock.calls.filter((_, i) => {
      const { localHost, remoteHost } = (send.mock.contexts[i] as SimulatedConnection).options
      return (localHost === 'node') !== (remoteHost === 'node')
    })
    return { messages: frames.length, bytes: frames.reduce((sum, [frame]) => sum + frame.length, 0) }
  }
  arrivals = 0
  const busy = await count()
  expect(arrivals, 'operations that took effect').toBeGreaterThanOrEqual(operations)
  const idle = await count()
  return (unit: Unit) => ({
    operation: Math.max(floors[unit], (busy[unit] - idle[unit]) / operations),
    idleSecond: Math.max(floors[unit], (1_000 * idle[unit]) / windowMs / size),
  })
}

test.each(Object.entries(workloads))('%s, with few and with many processes', async (name, workload) => {
  // The actors' costs fit these bounds with 50 processes, but not with 16.
  const many = name.startsWith('actors') ? 50 : effort(16, 50)
  const [small, large] = [await measure(name, workload, 2), await measure(name, workload, many)]
  for (const unit of ['messages', 'bytes'] as const) {
    const growth = large(unit).operation / small(unit).operation
    // A broadcast may reach each process, but must not make each process tell all others.
    expect
      .soft(growth, `growth from ${small(unit).operation} ${unit}`)
      .toBeLessThan(name in broadcasts ? many / 2 : 2)
    expect
      .soft(large(unit).idleSecond / small(unit).idleSecond, `growth of idle ${unit} per process`)
      .toBeLessThan(name === lateLimit && unit === 'bytes' ? 5 : 2)
  }
  if (name in broadcasts)
    expect(large('bytes').operation, 'a listed broadcast').toBeGreaterThan(2 * small('bytes').operation)
})

test('each block is counted, or has a reason not to be', () => {
  const counted = Object.keys(workloads).map((name) => name.split(':')[0])
  expect(Object.keys(blocks).filter((name) => !counted.includes(name))).toEqual(Object.keys(uncounted))
})
