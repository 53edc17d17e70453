import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { open } from '../../../blocks/althing.ts'
import { EndpointFixture } from '../../../interop/endpoints/endpoint-fixture.test-support.ts'
import { runCommand } from '../command-run.test-support.ts'

let bed: EndpointFixture
let cluster: string
const folder = (name: string): string => `file:${join(bed.folder, name)}`

beforeAll(async () => {
  bed = await EndpointFixture.open({ endpoints: [] })
  cluster = `althing://${bed.server().node.address}`
})
afterAll(() => bed.close())

async function write(url: string): Promise<string> {
  await using althing = await open(url)
  return await althing.store.put('a', 1).then(() => 'written', String)
}

test('a cut-over seals a folder, unless it is a copy', async () => {
  const old = folder('old')
  await write(old)
  expect((await runCommand(['migrate', old, 'memory:', '--cut-over', '--without-seal'])).code).toBe(0)
  expect(await write(old)).toBe('written')
  expect((await runCommand(['migrate', old, 'memory:', '--cut-over'])).err).toContain('althing unseal')
  expect(await write(old)).toContain('moved to memory:')
})

test('a cut-over from a server is refused until it is called a move or a copy', async () => {
  const migrate = (...flags: string[]) =>
    runCommand(['migrate', cluster, folder('new'), '--cut-over', ...flags])
  expect((await migrate()).err).toContain('needs --seal for a move')
  expect((await migrate('--seal', '--without-seal')).err).toContain('cannot be used with')
  expect((await migrate('--dry-run')).code).toBe(0)
  expect(existsSync(join(bed.folder, 'new'))).toBe(false)
  expect((await migrate('--prefix', 'a')).code).toBe(0)
  expect((await migrate('--without-seal', '--replace')).code).toBe(0)
  expect(await write(cluster)).toBe('written')
})

test('a backup has every group, unless one is named', async () => {
  const run = (...words: string[]) => runCommand([...words, '--json', '--url', cluster])
  await run('group', 'create', 'orders', '--replicas', '1')
  await write(`${cluster}/orders`)
  const groups = async (file: string, ...flags: string[]) => {
    const { out } = await run('backup', join(bed.folder, file), ...flags)
    return (JSON.parse(out) as { groups: { name: string }[] }).groups.map(({ name }) => name)
  }
  expect(await groups('all.bak')).toEqual(['default', 'orders'])
  expect(await groups('one.bak', '--group', 'default')).toEqual(['default'])
})
