import { expect, test } from 'vitest'
import { pause } from '../../core/contracts/waiting.ts'
import type { Timers } from '../../core/contracts/world.ts'
import { waitFor } from '../../../test/levels/wait-for.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { freePorts } from '../../server/free-ports.ts'
import { quietWorld } from '../../engines/open/open-engine.ts'
import { answerProbes } from './recovery-probes.ts'
import { Recovery } from './recovery.ts'

test('recovery is reported for as long as it advances, and is stuck ten minutes after it stops', async () => {
  const simulation = new Simulation({ seed: 1 })
  let isDone = false
  simulation.process('node', async (world) => {
    const reports: string[] = []
    const recovery = new Recovery(world, (progress) => reports.push(progress))
    for (let round = 1; round <= 100; round++) {
      if (round <= 50) recovery.transferred(1024 ** 2)
      else recovery.stepped()
      await pause(world, 20_000)
      expect(recovery).toMatchObject({ progress: `${Math.min(50, round)} MiB loaded`, isStuck: false })
    }
    recovery.transferred(100)
    await pause(world, 600_000)
    expect(recovery).toMatchObject({ progress: undefined, isStuck: true })
    const status = { isReady: false, leader: 1, appliedIndex: 10, commitIndex: 40 }
    recovery.opened(() => status)
    await pause(world, 5_000)
    Object.assign(status, { isReady: true, appliedIndex: 40 })
    await pause(world, 5_000)
    expect(reports.slice(100)).toEqual(['30 log entries left to apply'])
    expect(recovery.progress).toBeUndefined()
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 3_600_000 })
})

test('a loading node is healthy but not ready, until it is stuck', async () => {
  const { timers } = quietWorld('.')
  const atOnce: Pick<Timers, 'after'> = { after: (_, run) => timers.after(0, run) }
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const loading = { progress: '7 MiB loaded', isStuck: false }
  const ask = async (path: string): Promise<unknown[]> => {
    const answer = await fetch(`http://${address}${path}`)
    return [answer.status, await answer.json()]
  }
  const end = answerProbes(atOnce, loading, address, undefined)
  try {
    await waitFor(async () => expect(await ask('/health')).toEqual([200, { ok: true }]))
    expect(await ask('/ready')).toMatchObject([503, { recovery: '7 MiB loaded' }])
    expect(await ask('/api/v1/status')).toMatchObject([503, { error: { code: 'unavailable' } }])
    loading.isStuck = true
    expect(await ask('/health')).toMatchObject([503, { ok: false }])
  } finally {
    await end()
  }
  await expect(ask('/health')).rejects.toThrow('fetch failed')
})
