// Stores that are larger than their cache, on real processes and LevelDB.
import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { open } from 'althing'
import { afterAll, afterEach, describe, expect, test } from 'vitest'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { effort } from '../levels/level.ts'
import { Load } from './fire/load.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { becomesVoter } from './support/joining.ts'
import { type ClusterMember, NodeCluster, timeout } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { ownCopy } from './support/own-copy.ts'
import { buildPreviousRelease } from './support/previous-release.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'
import { SmallDisk } from './support/small-disk.ts'

afterEach(killAllChildren)
afterAll(removeScratchFolders)

const smallCache = 256 * 1024
const largeCache = 2 ** 30

const writer = (folder: string, cacheBytes: number, steps: number): Child =>
  Child.script(fixture('key-writer'), [folder, String(cacheBytes), String(steps)])

const lastStep = ({ events }: Child): number =>
  Number(events.findLast(({ event }) => event === 'taken')?.['step'] ?? 0)

async function expectWhole(child: Child, acknowledged: number): Promise<void> {
  const { taken, differences } = await child.event({ event: 'checked' })
  expect(differences).toEqual([])
  expect(taken).toBeGreaterThanOrEqual(acknowledged)
}

async function filled(cacheBytes: number, steps: number): Promise<string> {
  const folder = scratchFolder('keys')
  expect((await writer(folder, cacheBytes, steps).ending()).code).toBe(0)
  return folder
}

function engineFiles(storeFolder: string): string[] {
  const group = join(storeFolder, 'groups', '1')
  return readdirSync(group, { recursive: true, encoding: 'utf8' })
    .filter((name) => /^keys-.*(\.ldb|\.log|MANIFEST-\d+|CURRENT)$/.test(name))
    .map((name) => join(group, name))
    .toSorted()
}

function damage(file: string, random: SeededRandom): void {
  const bytes = readFileSync(file)
  const at = random.integer(0, bytes.length - 1)
  if (random.chance(0.5)) bytes.fill(0, at & ~4_095, Math.min(bytes.length, (at & ~4_095) + 4_096))
  else bytes[at] = (bytes[at] as number) ^ (1 << random.integer(0, 7))
  writeFileSync(file, bytes)
}

describe('a folder with its keys on disk', () => {
  test('loses no acknowledged write to SIGKILL, while it flushes all the time', async () => {
    const random = new SeededRandom(1)
    const folder = await filled(smallCache, 50)
    let acknowledged = 50
    for (let kills = 0; kills < effort(2, 200); kills++) {
      const child = writer(folder, smallCache, Infinity)
      await expectWhole(child, acknowledged)
      await child.event({ event: 'taken' })
      await sleep(random.between(0, 120))
      await child.kill()
      acknowledged = lastStep(child)
    }
    await expectWhole(writer(folder, smallCache, 0), acknowledged)
    expect(engineFiles(join(folder, 'store'))).not.toEqual([])
  })

  test('survives SIGKILL while its keys are moved from a whole snapshot', async () => {
    const random = new SeededRandom(2)
    const whole = await filled(largeCache, 250)
    expect(engineFiles(join(whole, 'store'))).toEqual([])
    for (let round = 0; round < effort(1, 25); round++) {
      const folder = scratchFolder('moved')
      cpSync(whole, folder, { recursive: true, filter: (path) => !statSync(path).isSocket() })
      const moving = writer(folder, smallCache, Infinity)
      await eventually('the move shows its progress', () => moving.errors.includes('moving the keys'))
      await sleep(random.between(0, 200))
      await moving.kill()
      const again = writer(folder, smallCache, 0)
      await expectWhole(again, Math.max(250, lastStep(moving)))
      await again.ending()
    }
  })

  test('never serves what a flipped bit or a zeroed page has changed', async () => {
    const random = new SeededRandom(3)
    const intact = await filled(smallCache, 400)
    let refusals = 0
    for (let round = 0; round < effort(1, 150); round++) {
      const folder = scratchFolder('damaged')
      cpSync(intact, folder, { recursive: true, filter: (path) => !statSync(path).isSocket() })
      const files = engineFiles(join(folder, 'store')).filter((file) => statSync(file).size > 0)
      // The first round is sure to hit something that is read.
      if (round === 0)
        for (const file of files.filter((each) => /values.*ldb$/.test(each)))
          writeFileSync(file, Buffer.alloc(statSync(file).size))
      else damage(random.pick(files), random)
      const child = writer(folder, smallCache, 0)
      const { code, signal } = await child.ending()
      for (const { differences, taken } of child.events) expect([differences, taken]).toEqual([[], 400])
      // Some damage to a block's structure ends the process inside LevelDB.
      if (code === 0 || ['SIGABRT', 'SIGSEGV', 'SIGBUS'].includes(signal ?? '')) continue
      expect(child.errors).toMatch(/keys-1-\* is damaged.*Rebuild this node/)
      refusals++
    }
    expect(refusals).toBeGreaterThan(0)
  })

  test('opens whole after its disk was full', { tags: 'long' }, async ({ skip }) => {
    using disk = SmallDisk.mount(64 * 1024 * 1024)
    if (disk === undefined) return skip('mounting a file system takes root on Linux')
    let acknowledged = 0
    for (let round = 0; round < 6; round++) {
      const child = writer(disk.folder, smallCache, Infinity)
      await expectWhole(child, acknowledged)
      await eventually('keys are written', () => lastStep(child) > acknowledged + 60)
      disk.fill(round * 1024 * 1024)
      await sleep(300)
      disk.fill(0)
      await child.ending()
      expect(child.errors).toContain('Make room on the disk')
      acknowledged = lastStep(child)
      disk.makeRoom()
    }
    await expectWhole(writer(disk.folder, smallCache, 0), acknowledged)
  })
})

describe('a cluster with its keys on disk', { tags: 'long' }, () => {
  const often = ['--snapshot-entries', '200']
  const args = ['--cache', '256KiB', ...often]
  const count = 15_000

  /** One write for each key, so that the log no longer reaches back to the first. */
  async function fill({ url }: NodeCluster): Promise<void> {
    await using althing = await open(url, { timeout })
    for (let first = 0; first < count; first += 250)
      await Promise.all(
        Array.from({ length: 250 }, (_, i) => althing.store.put(`filled/${first + i}`, 'x'.repeat(200))),
      )
  }

  async function expectEqualReplicas(cluster: NodeCluster): Promise<void> {
    const backup = join(scratchFolder('backup'), 'all.bak')
    await operator(cluster, 'backup', backup)
    expect((await Child.command(['backup', 'verify', backup]).ending()).code).toBe(0)
    for (const member of cluster.members) {
      const kvs = await ownCopy(member, 'filled/')
      expect(kvs).toHaveLength(count)
    }
  }

  async function invite(cluster: NodeCluster, ...words: readonly string[]): Promise<ClusterMember> {
    const { id, token } = await operator(cluster, 'member', ...words)
    return await cluster.join(Number(id), String(token), undefined, args)
  }

  test('stops a member that finds damage, and replaces it under load without an election', async () => {
    const cluster = await NodeCluster.startInsecure(3, { args })
    await fill(cluster)
    const damaged = await cluster.follower()
    await damaged.stop()
    for (const file of engineFiles(damaged.storeFolder).filter((each) => /values.*ldb$/.test(each)))
      writeFileSync(file, readFileSync(file, 'latin1').replaceAll('xxxx', 'xxyx'), 'latin1')
    const child = damaged.start({ args })
    // Replaying the log may already read a damaged value.
    await expect(damaged.ready().then(() => ownCopy(damaged, 'filled/'))).rejects.toThrow()
    expect((await child.ending()).code).not.toBe(0)
    expect(child.errors).toContain('althing member replace')

    cluster.takeOut(damaged)
    const load = await Load.start(cluster, [open, open])
    const term = async (): Promise<number | undefined> => (await (await cluster.leader()).status())?.term
    const before = await term()
    const joined = await eventually('it is known to be dead', () =>
      invite(cluster, 'replace', String(damaged.id)),
    )
    await becomesVoter(cluster, joined)
    await load.served(200)
    expect(await term()).toBe(before)
    expect(engineFiles(joined.storeFolder)).not.toEqual([])
    await load.judge()
    await expectEqualReplicas(cluster)
  })

  test('upgrades from the previous release one node at a time, and sends old members its state', async ({
    skip,
  }) => {
    const release = await buildPreviousRelease(scratchFolder('release'))
    if ('missing' in release) return skip(release.missing)
    const old = { script: release.command, args: often }
    const cluster = await NodeCluster.startInsecure(3, old)
    await fill(cluster)
    const load = await Load.start(cluster, [open, open])
    const upgrade = async (member: ClusterMember): Promise<void> => {
      await member.stop()
      member.start({ args })
      await member.ready()
      await load.served(100)
      expect(engineFiles(member.storeFolder)).not.toEqual([])
    }
    await upgrade(cluster.member(1))
    await upgrade(cluster.member(2))
    // The old member falls behind the log of a new leader.
    await cluster.member(3).stop()
    await fill(cluster)
    cluster.member(3).start(old)
    await cluster.member(3).ready()
    await load.served(100)
    await upgrade(cluster.member(3))
    await load.judge()
    await expectEqualReplicas(cluster)
  })
})
