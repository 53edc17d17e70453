// Jest with no configuration: it has no import(), requires no ES module, and runs code in a realm of its own.
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript-5'
import { afterAll, beforeAll, test } from 'vitest'
import { readText } from '../../architecture/source-tree.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { entryPoints, firstUses, tool } from '../programs.ts'
import { DevNode } from '../servers.ts'
import { run } from '../user-folder.ts'
import { exampleFiles, expectExamplesPrinted } from './examples.ts'
import { documentedFiles, projectWith, writeFiles } from './projects.ts'

let folder: string
let node: DevNode
beforeAll(async () => {
  folder = await projectWith('jest@30.5.2')
  for (const name of ['zod', '@aws-sdk', '@grpc', '@nats-io', 'amqplib', 'ioredis', 'pg'])
    symlinkSync(tool(name), join(folder, 'node_modules', name))
  node = await DevNode.start()
})
afterAll(async () => {
  await node.stop()
  removeScratchFolders()
})

/** Rejects when a test fails. Without `--forceExit`, it ends only if nothing is left open. */
async function jest(name: string, code: string, ...flags: readonly string[]): Promise<void> {
  writeFiles(folder, { [`${name}.test.js`]: code })
  await run(folder, 'npx', 'jest', '--testTimeout=600000', `${name}.test.js`, ...flags)
}

test.each(['memory:', 'file:./data', 'a cluster'])('the documented test passes on %s', async (store) => {
  const [code = ''] = Object.values(documentedFiles('greetings.test.js'))
  await jest('greetings', code.replace('memory:', store === 'a cluster' ? node.url : store))
})

test('every entry point loads', async () => {
  const names = JSON.stringify(entryPoints.filter((name) => name !== 'althing/nest'))
  await jest(
    'entries',
    `test.each(${names})('%s', (name) => expect(Object.keys(require(name))).not.toEqual([]))`,
  )
})

test('the client of each engine loads, and reaches its server', async () => {
  const uses = Object.entries(firstUses).map(([name, use]) => `['${name}', (address) => ${use}]`)
  const code = `const { once } = require('node:events')
const { createServer } = require('node:net')
const { open, openBlobs } = require('althing')
const { rabbit } = require('althing/messaging')
Object.assign(process.env, { AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: 'test', AWS_EC2_METADATA_DISABLED: 'true' })
test.each([${uses.join(', ')}])('%s', async (_, use) => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const reached = once(server, 'connection').then(() => 'reached')
  expect(await Promise.race([reached, use('127.0.0.1:' + server.address().port)])).toBe('reached')
})`
  await jest('clients', code, '--forceExit')
})

test('the examples of the manual print what they say', async () => {
  writeFiles(folder, exampleFiles('cjs'))
  await jest('examples', "test('examples', () => require('./examples.cjs'))", '--forceExit')
  expectExamplesPrinted(folder)
})

test('the documented test with fake timers passes', async () => {
  await jest('reminders', documentedFiles('reminders.test.js')['reminders.test.js'] ?? '')
})

test('fake timers move every block', async () => {
  const compilerOptions = { module: ts.ModuleKind.CommonJS, target: ts.ScriptTarget.ES2022 }
  const { outputText } = ts.transpileModule(readText('test/seams/clock-cases.ts'), { compilerOptions })
  writeFiles(folder, { 'clock-cases.js': outputText })
  const code = `jest.useFakeTimers()
const { open } = require('althing')
const { clockCases, clockStart, runClockCase } = require('./clock-cases.js')
describe.each(['before', 'after'])('opened %s the fake timers', (when) => {
  test.each(Object.entries(clockCases))('%s', async (_, each) => {
    jest.useRealTimers()
    const early = when === 'before' && (await open('memory:', { logger: { log() {} } }))
    jest.useFakeTimers({ now: clockStart })
    const althing = early || (await open('memory:', { logger: { log() {} } }))
    expect(await runClockCase(althing, jest, each)).toEqual({ before: false, after: true })
    await althing.close()
  }, 30_000)
})`
  await jest('clock', code)
})
