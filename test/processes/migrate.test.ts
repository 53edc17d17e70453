// Moving house: a store that is written to all the time, to another cluster, by a command that is killed again and again.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Althing, open } from 'althing'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Child, command, killAllChildren } from './support/child.ts'
import { pause } from './support/eventually.ts'
import { clusterName, NodeCluster, timeout, world } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

let old: NodeCluster
let fresh: NodeCluster

beforeAll(async () => {
  old = await NodeCluster.startInsecure(3)
  fresh = await NodeCluster.startInsecure(1)
})

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

const openOne = ({ url }: NodeCluster): Promise<Althing> =>
  open(url, { world, timeout, clusterId: clusterName })
const migrate = (...options: string[]): Child =>
  Child.script(command, ['migrate', old.url, fresh.url, '--json', ...options])

/** Puts and deletes, a few hundred keys, until told to stop, and each key twice at least. */
async function write(store: Althing['store'], isStopped: () => boolean): Promise<void> {
  for (let count = 0; !isStopped() || count < 600; count++) {
    await store.put(`k${count % 300}`, count)
    if (count % 7 === 0) await store.delete(`k${(count * 13) % 300}`)
  }
}

async function content(store: Althing['store']): Promise<Record<string, unknown>> {
  const { items } = await store.list('k')
  return Object.fromEntries(items.map(({ key, value }) => [key, value]))
}

test('nothing is lost and nothing comes back, wherever the command was killed', async () => {
  const from = await openOne(old)
  const to = await openOne(fresh)
  for (let n = 0; n < 3_000; n++) await from.store.put(`kept/${n}`, n)
  let isStopped = false
  const writing = write(from.store, () => isStopped)
  for (const ms of [300, 500, 700, 900, 1_300, 2_500]) {
    const run = migrate()
    await pause(ms)
    run.signal('SIGKILL')
    await run.ended
  }
  isStopped = true
  await writing
  const last = migrate('--cut-over', '--seal')
  expect(await last.ended).toMatchObject({ code: 0 })
  const report = JSON.parse(last.lines.at(-1) ?? '') as {
    keys: number
    revision: number
    newRevision: number
  }
  const moved = await content(from.store)
  expect(await content(to.store)).toEqual(moved)
  expect(report.keys).toBe(Object.keys(moved).length)
  expect(report.newRevision).toBeGreaterThan(report.revision)
  await from.close()
  await to.close()
})

test('a dry run creates nothing, and it and the cut-over name the stores that stay', async () => {
  const run = async (...args: string[]): Promise<string> => {
    const child = Child.script(command, args)
    expect((await child.ending()).code, child.errors).toBe(0)
    return child.lines.join('\n')
  }
  await run('group', 'create', 'orders', '--replicas', '1', '--url', fresh.url)
  await (await open(`${fresh.url}?shards=accounts&count=1`, { world, timeout })).close()
  const folder = join(scratchFolder('migrate'), 'next')
  for (const flag of ['--dry-run', '--cut-over']) {
    expect(existsSync(folder)).toBe(false)
    const text = await run('migrate', `${fresh.url}/orders`, `file:${folder}`, flag, '--without-seal')
    expect(text).toMatch(/behind:\n {2}group default: .*\n {2}sharded store accounts: /)
  }
})
