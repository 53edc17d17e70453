import { tmpdir } from 'node:os'
import { expect, onTestFinished, test, vi } from 'vitest'
import { MachineMeter } from './machine-meter.ts'
import type { Warden } from './warden.ts'

test('a share of a machine is used by tasks, not by the process of the worker', async () => {
  const rss = vi.spyOn(process.memoryUsage, 'rss').mockReturnValue(200e6)
  const meter = new MachineMeter({ monotonicMs: () => 0, wallMs: () => 0 }, tmpdir(), {
    cpu: 0.5,
    memory: '32MiB',
  })
  onTestFinished(() => {
    rss.mockRestore()
    meter.close()
  })
  const warden: Pick<Warden, 'report'> = { report: () => ({ tasks: {}, cpu: 7, memory: 1e6 }) }
  const use = () => meter.measure(warden as Warden, 5e6).use
  expect(use()).toMatchObject({ cpu: 7, memory: 1e6 })
  await meter.runHere(async () => {
    rss.mockReturnValue(230e6)
    expect(use().memory).toBe(31e6)
  })
  expect(use().memory).toBe(1e6)
})
