import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import { done, NodeOfRelease } from './node-of-release.ts'
import type { Release } from './release.ts'
import { recordedKeys, recordedStores, urlOf } from './shard-contents.ts'
import { packFolder, store, storeJson } from './stored-data.ts'

/** Stores the folder and a backup of a node with sharded stores. */
export async function recordShards({ name, command, main: { open } }: Release): Promise<void> {
  const place = `shards/${name}`
  const folder = scratchFolder('shards')
  const node = await NodeOfRelease.start(command, folder)
  const own = await open(node.url, { timeout: '1m' })
  const session = own.shards.session()
  for (const settings of recordedStores) {
    await own.shards.create(settings)
    const althing = await open(urlOf(node.url, settings))
    await althing.store.put('gone', 0)
    // So often that there are snapshots, and entries behind them.
    for (let round = 9; round >= 0; round--)
      for (const [value, key] of recordedKeys.entries())
        await althing.store.put(key, value + round, { session })
    await althing.store.delete('gone', { session })
    await althing.close()
  }
  const [first] = (await own.shards.describe('hashed')).shards
  await own.shards.split('hashed', first?.id ?? 0)
  await own.shards.wait('hashed')
  await own.close()
  await done(node.run(['backup', join(folder, 'node.bak')]))
  store(`${place}/node.bak`, readFileSync(join(folder, 'node.bak')))
  await node.kill()
  store(`${place}/node.json.gz`, packFolder(join(folder, 'store')))
  storeJson(`${place}/session.json`, { token: session.token })
}
