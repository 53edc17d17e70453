import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { Althing, Blobs } from 'althing'
import type { BlockAdmin } from 'althing/contracts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import {
  asClient,
  coldBytes,
  members,
  recordedBlob,
  recordedFiles,
  recordedObject,
  startNodes,
} from './file-contents.ts'
import { done, NodeOfRelease } from './node-of-release.ts'
import type { Release } from './release.ts'
import { withS3Endpoint } from './s3-endpoint.ts'
import { packDisk, packFolder, store } from './stored-data.ts'

/** Stores a folder, a backup and a cluster with files and blobs. */
export async function recordFiles(release: Release): Promise<void> {
  const folder = scratchFolder('files')
  const embedded = await release.main.open(`file:${folder}`)
  await fill(embedded, release)
  await embedded.close()
  store(`files/${release.name}/folder.json.gz`, packFolder(folder))
  await recordBackup(release)
  await recordCluster(release)
}

async function fill({ raw, world }: Althing, release: Release): Promise<void> {
  const blobs = (await raw.openBlobs?.()) as Blobs
  await blobs.admin?.configure({ blockBytes: coldBytes, coldAfterMs: 1_000 })
  await blobs.put(recordedBlob.key, recordedBlob.bytes, recordedBlob.attributes)
  await blobs.putPart(await blobs.beginUpload('unfinished'), 1, Buffer.from('part'))
  const keeper = new release.coordination.LeaseKeeper(raw, world)
  const files = new release.files.FileService({ store: raw, world, keeper, blockSize: 256 })
  await files.mkdir('/größe')
  await files.setQuota('/größe', { names: 5 })
  const written = Object.entries({ ...recordedFiles, '/gone': Buffer.from('garbage') })
  await Promise.all(
    written.map(([path, bytes]) =>
      files.write(path, path.endsWith('appended') ? bytes.subarray(0, 300) : bytes),
    ),
  )
  const writer = await files.openWriter('/größe/appended')
  await writer.append(recordedFiles['/größe/appended'].subarray(300))
  await writer.close()
  await files.remove('/gone')
  await files.write('/bucket/implied/object', 'object', { parents: true })
  await files.close()
  await Promise.all([keeper.close(), blobs.close()])
}

async function recordBackup(release: Release): Promise<void> {
  const node = await NodeOfRelease.start(release.command, scratchFolder('node'))
  const althing = await release.main.open(node.url, { timeout: '1m' })
  await fill(althing, release)
  await althing.close()
  await withS3Endpoint(release.command, node.url, async (s3) => {
    await s3.putObject({ ...recordedObject, Body: 'object' })
    await s3.createMultipartUpload(recordedObject)
  })
  const backup = join(scratchFolder('backup'), 'cluster.bak')
  await done(node.run(['backup', backup]))
  await node.kill()
  store(`files/${release.name}/cluster.bak.gz`, gzipSync(readFileSync(backup), { level: 9 }))
}

/** In the simulator, so that the members have addresses that the test can give them again. */
async function recordCluster(release: Release): Promise<void> {
  const simulation = new release.simulator.Simulation({ seed: 1 })
  const nodes = startNodes(simulation, release.engines.openClusterNode, members)
  await asClient(simulation, async (world) => {
    const pause = (ms: number) => new Promise<void>((resolve) => world.timers.after(ms, resolve))
    const althing = await release.main.open('althing://node1:7400', { world, timeout: '1m' })
    await pause(5_000)
    await fill(althing, release)
    const admin = (await althing.raw.openBlobs?.())?.admin as BlockAdmin
    while ((await admin.status()).coded === 0) await pause(1_000)
    await pause(90_000)
  })

  // Seven of nine: the blob can be read only through its parity.
  for (const [i, { disk }] of nodes.entries()) {
    if (disk.names.files().some(([path]) => /_[01]_\d+\.block$/.test(path))) continue
    store(`files/${release.name}/node-${i + 1}.json.gz`, await packDisk(simulation, disk, `reader${i}`))
  }
}
