import { setTimeout as sleep } from 'node:timers/promises'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import type { Release } from './release.ts'
import { packFolder, store as keep, storeJson } from './stored-data.ts'

/** Stores a folder whose keys are on disk: at rest, or with its last flush cut short. */
export async function recordKeys(release: Release, kind: 'flushed' | 'cut-short'): Promise<void> {
  const { name, engines } = release
  const dataFolder = scratchFolder('keys')
  const world = release.world.createNodeWorld({ dataFolder })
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
  const store = await engines.openLocalStore({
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
}
