// The installed package on other versions of Node.js, on Bun and on Deno.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { addPackages, folderWith, lockProgram } from '../programs.ts'
import { DevNode } from '../servers.ts'
import { run } from '../user-folder.ts'
import { exampleFiles, exampleNames, expectExamplesPrinted } from './examples.ts'
import { jobProgram } from './job-program.ts'
import { binaryOf, type Runtime } from './runtimes.ts'

/** docs/start/setups.md names these too. */
const unsupported: Partial<Record<Runtime, readonly string[]>> = {
  Bun: ['gateway', 'gateway-tls', 'load-balancing', 'shutdown', 'simulated-world'],
  Deno: ['gateway-tls'],
}

let node: DevNode
beforeAll(async () => {
  node = await DevNode.start()
})
afterAll(() => node.stop())

describe.each([
  ['Bun', ['--no-install']],
  ['Deno', ['run', '--allow-all', '--cached-only']],
] as const)('on %s', (runtime, flags) => {
  const start = async (folder: string, ...args: readonly string[]) =>
    run(folder, await binaryOf(runtime), ...flags, ...args)

  test.each(['memory:', 'file:./data', 'a cluster'])('a job completes on %s', async (store) => {
    const url = store === 'a cluster' ? node.url : store
    expect(await start(folderWith({ 'job.mjs': jobProgram }), 'job.mjs', url)).toBe('hello, ada')
  })

  test('the thread keeps the lock of a busy program', async () => {
    expect(await start(folderWith({ 'lock.mjs': lockProgram }), 'lock.mjs', node.url, 'busy')).toBe('held')
  })

  test('the examples of the manual print what they say', async () => {
    const names = exampleNames.filter((name) => unsupported[runtime]?.includes(name) !== true)
    const folder = folderWith(exampleFiles('mjs', names))
    addPackages(folder, ['zod'])
    await start(folder, 'examples.mjs')
    expectExamplesPrinted(folder, names)
  })
})
