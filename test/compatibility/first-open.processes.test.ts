// Each open is a process of its own, because a process warns only once anyway.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { afterAll, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { queueSetUps, withServers } from './outside-servers.ts'
import { readStored, unpackFolder } from './stored-data.ts'

afterAll(removeScratchFolders)

/** Whether the first and the second open name the setting. */
async function warnings(url: string, options = {}): Promise<boolean[]> {
  const program = `await (await (await import('althing')).open(...${JSON.stringify([url, options])})).close()`
  const warns = async () => {
    const { stderr } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
    return stderr.includes('ALTHING_COMPATIBILITY=0.1')
  }
  return [await warns(), await warns()]
}

test('only the first open of an old folder without the setting warns', async () => {
  const old = () => {
    const folder = scratchFolder('old')
    unpackFolder(readStored('releases/9de544b/embedded-log.json.gz'), folder)
    return `file:${folder}`
  }
  expect(await warnings(old())).toEqual([true, false])
  expect(await warnings(old(), { compatibility: '0.1' })).toEqual([false, false])
  expect(await warnings(`file:${scratchFolder('new')}`)).toEqual([false, false])
})

test('a program without a setting is told once what to add, but no command, binding or test in memory', async () => {
  const [a, b] = ['a', 'b'].map((name) => `file:${scratchFolder(name)}`) as [string, string]
  const old = scratchFolder('old')
  unpackFolder(readStored('releases/9de544b/embedded-log.json.gz'), old)
  const warned = async (...args: string[]) => {
    const { stderr } = await promisify(execFile)(process.execPath, args)
    return stderr.match(/\[ALTHING_COMPATIBILITY].*/g) ?? []
  }
  const opening = (...calls: unknown[][]) =>
    `for (const call of ${JSON.stringify(calls)}) await (await (await import('althing')).open(...call)).close()`
  const program = (text: string) => warned('--input-type=module', '-e', text)
  expect(await program(opening([a], [b]))).toEqual([expect.stringContaining("{ compatibility: '0.7' }")])
  expect(await program(opening([`file:${old}`]))).toEqual([expect.stringContaining('0.2 or earlier')])
  const binding = `const queue = new (await import('althing/bullmq')).Queue('mail', { connection: ${JSON.stringify(b)} })
    await queue.add('hello', {}); await queue.close()`
  expect(await program(`${opening(['memory:'], [a, { compatibility: '0.4' }])}; ${binding}`)).toEqual([])
  expect(await warned('dist/src/cli/main.js', 'put', 'greeting', 'hello', '--url', a)).toEqual([])
})

test.for([
  ['postgres', 'schema'],
  ['redis', 'prefix'],
] as const)('only the first open of an old store on %s warns', async ([engine, parameter], { skip }) => {
  const { store } = queueSetUps[engine]!
  if (store.missing !== undefined) skip(store.missing)
  await withServers(queueSetUps[engine]!, async ({ store: server }) => {
    await server.load(readStored(`releases/9de544b/${engine}.store.json.gz`))
    expect(await warnings(server.url)).toEqual([true, false])
    const fresh = new URL(server.url)
    fresh.searchParams.set(parameter, 'fresh')
    expect(await warnings(fresh.href)).toEqual([false, false])
  })
})
