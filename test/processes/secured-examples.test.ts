// The manual's examples on a secured cluster. Only their URL is changed: the client secret and a token come from the environment.
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Althing } from 'althing'
import ts from 'typescript-5'
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest'
import { data } from '../documented-examples/data.ts'
import { operations } from '../documented-examples/operations.ts'
import { permissions } from '../documented-examples/permissions.ts'
import { start } from '../documented-examples/start.ts'
import { work } from '../documented-examples/work.ts'
import { killAllChildren } from './support/child.ts'
import { NodeCluster, timeout } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { packageFolder } from './support/package-folder.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const printed: Readonly<Record<string, readonly unknown[][]>> = {
  ...start,
  ...data,
  ...work,
  ...operations,
  'first-steps': [['sending receipt', { order: 42 }]],
}
const sourceOf = (name: string) => readFileSync(join(packageFolder, `docs/examples/${name}.ts`), 'utf8')
const localUrl = /'(memory:|file:[^']*)'/g

// Vitest leaves files in a folder `dist` to Node.js.
const folder = join(scratchFolder('examples'), 'dist')
let cluster: NodeCluster
let root: Althing

beforeAll(async () => {
  mkdirSync(join(folder, 'node_modules'), { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  symlinkSync(packageFolder, join(folder, 'node_modules/althing'))
  for (const name of readdirSync(join(packageFolder, 'node_modules')))
    symlinkSync(join(packageFolder, 'node_modules', name), join(folder, 'node_modules', name))
  cluster = await NodeCluster.start(1, { blocks: [] })
  root = await cluster.open({ token: cluster.access.root.token, timeout })
})

// Each example expects an empty store.
afterEach(async () => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  for (const { name } of await root.topics.list()) await root.topics.topic(name).remove()
  await root.raw.txn({ then: [{ op: 'delete', key: '\u0001', end: null }] })
})

afterAll(async () => {
  await root?.close()
  await killAllChildren()
  removeScratchFolders()
})

async function expectToPrint(name: string, source: string, env: Readonly<Record<string, string>>) {
  const compilerOptions = {
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.ES2022,
    experimentalDecorators: true,
  }
  const file = join(folder, `${name}.js`)
  writeFileSync(file, ts.transpileModule(source, { compilerOptions }).outputText)
  for (const [variable, value] of Object.entries(env)) vi.stubEnv(variable, value)
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})
  const before = cluster.denials().length
  await import(file)
  expect(log.mock.calls).toEqual(printed[name])
  expect(cluster.denials().slice(before)).toEqual([])
}

test('every example that opens a local store is run here', () => {
  const opening = Object.keys(printed).filter((name) => sourceOf(name).match(localUrl))
  expect(opening.toSorted()).toEqual([...Object.keys(permissions), 'migrate'].toSorted())
})

test.each(Object.entries(permissions))('%s runs with %j', async (name, needed) => {
  const { env } = await cluster.access.addApplication(needed)
  await expectToPrint(name, sourceOf(name).replaceAll(localUrl, `'${cluster.url}'`), env)
})

test('an operator migrates into the cluster', async () => {
  const source = sourceOf('migrate').replace(
    "next = await open('memory:')",
    `next = await open('${cluster.url}')`,
  )
  await expectToPrint('migrate', source, cluster.operatorEnv)
  expect((await root.store.get('stock/apples'))?.value).toBe(3)
})

test('the cluster refuses and records a call beyond the permissions', async () => {
  await using althing = await cluster.open({ timeout })
  const before = cluster.denials().length
  await expect(althing.counters.get('a')).rejects.toThrow('althing access role grant ROLE --block')
  await expect.poll(() => cluster.denials().length).toBeGreaterThan(before)
})

test('granting a block keeps what the role had on the same keys', async () => {
  const role = (...args: string[]) => operator(cluster, 'access', 'role', ...args)
  await role('add', 'edge')
  await role('grant', 'edge', 'write', '--prefix', '/althing/services/')
  await role('grant', 'edge', '--block', 'discovery-reader')
  const services = { key: '/althing/services/', end: '/althing/services0', rights: ['read', 'write'] }
  expect(await role('list')).toContainEqual({
    name: 'edge',
    grants: [services, { key: '/althing/', rights: ['read'] }],
  })
})
