// Records two folders whose keys are on disk: one at rest, and one whose last flush was cut short. Run it from a build, once for each new format:
//
//     node dist/test/compatibility/record-keys.js NAME
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { openLocalStore } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import { packFolder, store as keep, storeJson } from './stored-data.ts'

const [name = '1'] = process.argv.slice(2)

for (const kind of ['flushed', 'cut-short'] as const) {
  const dataFolder = mkdtempSync(join(tmpdir(), 'althing-keys-'))
  const world = createNodeWorld({ dataFolder })
  const openEngine = world.disk.openEngine?.bind(world.disk)
  let isStuck = false
  world.disk.openEngine = async (directory, isNew) => {
    const engine = await openEngine?.(directory, isNew)
    if (engine === undefined) throw new Error('this build has no engine')
    const write = engine.write.bind(engine)
    engine.write = (records) =>
      isStuck && directory.endsWith('index') ? new Promise(() => {}) : write(records)
    return engine
  }
  const store = await openLocalStore({
    world,
    directory: 'store',
    cacheBytes: 64 * 1024,
    files: { segmentBytes: 64 * 1024 },
  })
  const { lease } = await store.grantLease({ ttlMs: 86_400_000 })
  const put = (i: number, text: string) =>
    ({
      op: 'put',
      key: `key/\u00ff${i}`,
      value: Buffer.from(`${text} ${i}`),
      lease: i % 7 === 0 ? lease : 0,
    }) as const
  for (let i = 0; i < 400; i++) await store.txn({ then: [put(i, 'first')] })
  await store.host.group.takeSnapshot?.()
  await sleep(2_000)
  await store.txn({
    then: [put(1, 'second'), put(400, 'new'), { op: 'delete', key: 'key/\u00ff21', end: 'key/\u00ff25' }],
  })
  isStuck = kind === 'cut-short'
  await store.host.group.takeSnapshot?.()
  await store.txn({ then: [put(2, 'in the log')] })
  await sleep(2_000)
  const { kvs } = await store.range({ key: 'key/', end: null })
  keep(`keys/${name}/${kind}.json.gz`, packFolder(dataFolder))
  storeJson(`keys/${name}/${kind}.json`, {
    keys: kvs.length,
    whole: store.host.model.hash(),
    ...store.host.model.stateHash(),
  })
  rmSync(dataFolder, { recursive: true })
}
process.exit(0)
