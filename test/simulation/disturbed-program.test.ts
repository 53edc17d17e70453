// A restore, a migration or a full store must not change what a program computes, whichever blocks it uses.
import { open } from 'althing'
import { beforeAll, describe, expect, test } from 'vitest'
import { effort, longUnless } from '../levels/level.ts'
import { ballasts, fillAndEmpty } from '../random-program/fill-and-empty.ts'
import { migrate } from '../random-program/migrate.ts'
import { type Results, sleep } from '../random-program/random-program.ts'
import { type Backup, type SimulatedDisturbance, simulateProgram } from '../random-program/simulated-site.ts'

const keysOnly = { withoutTopics: true, withoutBlobs: true }

const disturbances: Record<string, SimulatedDisturbance> = {
  async 'backed up and restored'(firstHalf, _, site) {
    await firstHalf()
    const backup = await site.backUp()
    site.loseOldCluster()
    return await site.restore(backup)
  },
  async 'restored with the leases of a running application'(firstHalf, _, site) {
    const backups: Backup[] = []
    await firstHalf(async () => void backups.push(await site.backUp()))
    site.loseOldCluster()
    const next = await site.restore(backups[0] as Backup)
    // Until these leases end, discovery rightly lists the old instances, and the old host has the actors.
    await sleep(site.world, 45_000)
    return next
  },
  async 'migrated to a folder'(firstHalf, old, site) {
    const next = { url: 'file:store', shardedUrl: (await site.startCluster('new')).shardedUrl }
    await firstHalf()
    await migrate(site.world, old.url, next.url)
    await migrate(site.world, old.shardedUrl, next.shardedUrl, keysOnly)
    site.loseOldCluster()
    return next
  },
  async 'migrated to a cluster while in use'(firstHalf, old, site) {
    const next = await site.startCluster('new')
    await migrate(site.world, old.url, next.url, { during: firstHalf })
    await migrate(site.world, old.shardedUrl, next.shardedUrl, keysOnly)
    site.loseOldCluster()
    return next
  },
}

for (const [name, ballast] of Object.entries(ballasts))
  disturbances[`filled with ${name} and emptied`] = async (firstHalf, old, { world }) => {
    await firstHalf(async () => {
      await using althing = await open(old.url, { world })
      await fillAndEmpty(althing, ballast)
    })
    return old
  }

const inCi = ['backed up and restored', 'migrated to a folder']
const seeds = Array.from({ length: effort(1, 10) }, (_, i) => i + 1)

describe.each(seeds)('the random program of seed %i', (seed) => {
  let undisturbed: Results
  beforeAll(async () => {
    undisturbed = await simulateProgram(seed)
  })

  for (const [name, disturb] of Object.entries(disturbances))
    test(`has the same results when its store is ${name}`, longUnless(inCi.includes(name)), async () => {
      expect(await simulateProgram(seed, disturb)).toEqual(undisturbed)
    })
})
