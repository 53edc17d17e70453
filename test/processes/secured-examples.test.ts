// The manual's examples on a secured cluster. Only their URL is changed: the client secret and a token come from the environment.
import type { Althing } from 'althing'
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest'
import { permissions } from '../documented-examples/permissions.ts'
import { killAllChildren } from './support/child.ts'
import { exampleRunner, localUrl, printed, sourceOf } from './support/example-runs.ts'
import { NodeCluster, timeout } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const run = exampleRunner()
let cluster: NodeCluster
let root: Althing

beforeAll(async () => {
  cluster = await NodeCluster.start(1, { blocks: [] })
  root = await cluster.open({ token: cluster.access.root.token, timeout })
})

// Each example expects an empty store.
afterEach(async () => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  for (const { name } of await root.streams.list()) await root.streams.remove(name)
  for (const { name } of await root.topics.list()) await root.topics.open(name).remove()
  await root.raw.txn({ then: [{ op: 'delete', key: '\u0001', end: null }] })
})

afterAll(async () => {
  await root?.close()
  await killAllChildren()
  removeScratchFolders()
})

async function expectToPrint(name: string, source: string, env: Readonly<Record<string, string>>) {
  for (const [variable, value] of Object.entries(env)) vi.stubEnv(variable, value)
  const before = cluster.denials().length
  expect(await run(name, source)).toEqual(printed[name])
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
    "next = await open('memory:'",
    `next = await open('${cluster.url}'`,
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
