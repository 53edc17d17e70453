// Blobs on the nodes of a cluster, which are killed, damaged and replaced.
import { createHash, randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import type { Blobs } from '../../src/core/contracts/blobs.ts'
import type { BlockAdmin } from '../../src/core/contracts/block-admin.ts'
import { waitTimeoutMs } from '../levels/level.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { becomesVoter, invite } from './support/joining.ts'
import { type ClusterMember, NodeCluster, world } from './support/node-cluster.ts'
import { operator } from './support/operator.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'
import { wholeAgain } from './support/whole-again.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

const mebibyte = 1024 * 1024
const patient = { timeoutMs: waitTimeoutMs }

function flipBits({ storeFolder }: ClusterMember): number {
  const folder = join(storeFolder, 'blocks')
  const names = readdirSync(folder).filter((name) => name.endsWith('.block'))
  for (const name of names) {
    const bytes = readFileSync(join(folder, name))
    bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 4, bytes.length >> 1)
    writeFileSync(join(folder, name), bytes)
  }
  return names.length
}

test('a blob survives a kill while it is written, flipped bits, and the replacement of a node', {
  tags: 'long',
}, async () => {
  const cluster = await NodeCluster.startInsecure(3)
  await using althing = await open(cluster.url, { world, timeout: '120s' })
  const blobs = (await althing.raw.openBlobs?.()) as Blobs
  const admin = blobs.admin as BlockAdmin
  await admin.configure({ blockBytes: 4 * mebibyte }, patient)
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const written = createHash('sha256')
  const body = async function* (): AsyncGenerator<Uint8Array> {
    for (let i = 0; i < 24; i++) {
      if (i === 10) await first.kill()
      const chunk = randomBytes(mebibyte)
      written.update(chunk)
      yield chunk
    }
  }
  await blobs.put('film', body(), patient)
  const expected = written.digest('hex')
  const digest = async (): Promise<string> => {
    const read = createHash('sha256')
    for await (const chunk of (await blobs.get('film', patient)).body) read.update(chunk)
    return read.digest('hex')
  }
  first.start()
  await wholeAgain(admin)

  expect(flipBits(second) + flipBits(third)).toBeGreaterThanOrEqual(12)
  expect(await digest()).toBe(expected)
  await admin.scrub(patient)
  await wholeAgain(admin)

  // Its copies were the only good ones a moment ago.
  await first.kill()
  await operator(cluster, 'member', 'remove', String(first.id))
  cluster.takeOut(first)
  await becomesVoter(cluster, await invite(cluster, 'add'))
  await wholeAgain(admin)
  expect((await admin.scrub(patient)).map(({ checked }) => checked?.damaged)).toEqual([0, 0, 0])
  expect(await digest()).toBe(expected)
})

test('a writer that was stopped in an append cannot finish it once another has the file', async () => {
  const cluster = await NodeCluster.startInsecure(1)
  await using althing = await open(cluster.url, { world, timeout: '120s' })
  await althing.files.write('/log', 'first\n')
  const stale = Child.script(fixture('file-writer'), [cluster.url, '/log'])
  const { token } = await stale.event({ event: 'writing' })
  const writer = await althing.files.openWriter('/log', { waitTimeout: '5m' })
  expect(writer.token).toBeGreaterThan(token as number)
  await writer.append('second\n')
  await writer.close()
  // On a busy machine its lease may have ended before it stopped.
  const { code } = await eventually('the append ends', () => {
    stale.signal('SIGCONT')
    return stale.events.find(({ event }) => event === 'ended')
  })
  expect(['lost', 'stale-token']).toContain(code)
  expect(await althing.files.readText('/log')).toBe('first\nsecond\n')
})
