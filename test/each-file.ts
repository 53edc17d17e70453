// Runs before each test file. Files may share a worker, so each leaves it as it found it.
import { afterAll, beforeEach, expect, vi } from 'vitest'
import { forgetWarnings } from '../src/core/contracts/known-options.ts'
import { level, testTimeoutMs } from './levels/level.ts'
import { processorMs } from './levels/processor-time.ts'
import './levels/shared-worker.ts'
import { watchForHangs } from './levels/watchdog.ts'

watchForHangs(expect.getState().testPath ?? 'A test file', testTimeoutMs)
beforeEach(({ task }) => watchForHangs(task.fullName, testTimeoutMs))

// A `skipIf` whose condition is false overrides the tag's own `skip`.
beforeEach(({ task, skip }) => skip(level !== 'long' && task.tags?.includes('long') === true))

const environment = { ...process.env }
const processorMsBefore = processorMs()

// oxlint-disable-next-line no-empty-pattern -- Vitest reads the fixtures from this pattern.
afterAll(({}, file) => {
  file.meta.cpuMs = Math.round(processorMs() - processorMsBefore)
  vi.useRealTimers()
  vi.restoreAllMocks()
  vi.unstubAllGlobals()
  vi.unstubAllEnvs()
  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name]
  Object.assign(process.env, environment)
  forgetWarnings()
})
