import { describe, expect, test } from 'vitest'
import { longUnless } from '../../../test/levels/level.ts'
import { get, type Lab, put, simulateSeed } from './nats-store.test-support.ts'
import { noFaults } from './simulated-log.test-support.ts'

const timeoutMs = 1_000

describe.each([
  { source: 'log', keys: 1_200, bytes: 1, snapshotMessages: 10_000 },
  { source: 'snapshot', keys: 45, bytes: 600_000, snapshotMessages: 20 },
])(
  'a store whose $source takes longer to load than the timeout',
  ({ source, keys, bytes, snapshotMessages }) => {
    async function fill(lab: Lab) {
      const first = await lab.open({ snapshotMessages })
      for (let i = 0; i < keys; i++) await put(first, `k${i}`, 'x'.repeat(bytes))
      for (let i = 0; i < 60; i++) await put(first, 'last', 'x').then(() => lab.pass(200))
      lab.server.purge(lab.server.snapshots[0]?.manifest.sequence ?? 0)
      lab.server.faults = { ...noFaults, delayMsMax: 120 }
    }

    test('opens', () =>
      simulateSeed(1, async (lab) => {
        await fill(lab)
        const sinceMs = lab.world.clock.monotonicMs()
        const store = await lab.open({ timeoutMs })
        expect(lab.world.clock.monotonicMs() - sinceMs).toBeGreaterThan(2 * timeoutMs)
        expect(await get(store, 'last')).toBe('x')
      }))

    test('fails to open if the server stops meanwhile', longUnless(source === 'log'), () =>
      simulateSeed(1, async (lab) => {
        await fill(lab)
        lab.world.timers.after(1.5 * timeoutMs, () => lab.server.stop(3 * timeoutMs))
        await expect(lab.open({ timeoutMs })).rejects.toMatchObject({ code: 'unavailable', outcome: 'none' })
      }),
    )
  },
)
