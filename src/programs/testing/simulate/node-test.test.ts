// Runs what users run: JavaScript modules under `node --test`, with real threads.
import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { build } from 'rolldown'
import { expect, onTestFinished, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'

const scenario = `
import assert from 'node:assert'
import { existsSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { isMainThread } from 'node:worker_threads'
import { plainService } from './support.js'

export default async (sim) => {
  // The test's own thread waits until another has taken a seed, however slowly that starts.
  if (!isMainThread) writeFileSync(process.env.MARK, '')
  await sim.real(async () => { while (!existsSync(process.env.MARK)) await sleep(5) })
  await plainService(sim)
  assert.ok(sim.seed < 100 || sim.seed % 2 === 1, 'an even seed')
}
`

const tests = `
import assert from 'node:assert'
import { test } from 'node:test'
import { simulate } from './index.js'
import { failureOf, replayPlainService } from './support.js'

const scenario = new URL('./scenario.js', import.meta.url)

test('replays', () => replayPlainService(${effort(10, 1_000)}))

test('threads', async () => {
  process.env.MARK = 'first'
  const parallel = await simulate(scenario, { seeds: ${effort(6, 20)}, threads: 2 })
  assert.deepEqual(parallel, await simulate(scenario, { seeds: ${effort(6, 20)}, threads: 1 }))
})

test('a failure in a thread', async () => {
  process.env.MARK = 'second'
  const failure = await failureOf(scenario, { seeds: [1, 102, 104, 106], threads: 2 })
  assert.match(failure.message, /^seed 102 fails.*\\n  AssertionError: an even seed\\n\\nFaults: none/)
  assert.doesNotMatch(failure.message, /behaved differently/)
})

test('an unhandled rejection stays in its simulation', () =>
  failureOf((sim) => sim.run('a', () => void Promise.reject(new Error('oops')) ?? sim.sleep(5))))
`

test('under node:test a seed gives the same log each time, and threads give the same results as one', async () => {
  const dir = await mkdtemp(path.join(tmpdir(), 'althing-simulate-'))
  onTestFinished(() => rm(dir, { recursive: true, force: true }))
  const sources = { index: 'index', support: 'scenarios.test-support', 'seed-worker': 'seed-worker' }
  await build({
    input: Object.fromEntries(
      Object.entries(sources).map(([name, file]) => [name, path.join(import.meta.dirname, `${file}.ts`)]),
    ),
    platform: 'node',
    external: ['msgpackr-extract'],
    logLevel: 'silent',
    output: { dir },
  })
  const files = { 'package.json': '{"type":"module"}', 'scenario.js': scenario, 'all.test.js': tests }
  for (const [name, text] of Object.entries(files)) await writeFile(path.join(dir, name), text)
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--test', '--test-reporter=tap', 'all.test.js'],
    {
      cwd: dir,
    },
  ).catch((failed: { stdout: string }) => failed)
  expect(stdout).toContain('# pass 4\n# fail 0')
})
