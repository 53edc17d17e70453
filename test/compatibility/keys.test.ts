// Folders whose keys are on disk, as `record-keys.ts` has recorded them.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openLocalStore } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import { afterAll, describe, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { readJson, readStored, storedFile, unpackFolder } from './stored-data.ts'

afterAll(removeScratchFolders)

function unpacked(sample: string): string {
  const dataFolder = scratchFolder('keys')
  unpackFolder(readStored(`keys/${sample}.json.gz`), dataFolder)
  return dataFolder
}

async function expectWhole(sample: string, world: ReturnType<typeof createNodeWorld>): Promise<void> {
  const store = await openLocalStore({ world, directory: 'store', cacheBytes: 64 * 1024 })
  try {
    const { kvs } = await store.range({ key: 'key/', end: null })
    const { model } = store.host
    expect({ keys: kvs.length, whole: model.hash(), ...model.stateHash() }).toEqual(
      readJson(`keys/${sample}.json`),
    )
    expect((await store.leases())[0]?.keys).toEqual(
      kvs.filter(({ lease }) => lease !== 0).map(({ key }) => key),
    )
  } finally {
    await store.close()
  }
}

describe.each(readdirSync(storedFile('keys')))('keys on disk of recording %s', (name) => {
  test.each(['flushed', 'cut-short'])('open with their history and leases: %s', async (kind) => {
    const dataFolder = unpacked(`${name}/${kind}`)
    for (let start = 0; start < 2; start++)
      await expectWhole(`${name}/${kind}`, createNodeWorld({ dataFolder }))
  })
})

describe('the conversion of format 1', () => {
  test.each([1, 2, 3])('can be interrupted at sync %i', async (syncs) => {
    const dataFolder = unpacked('1/cut-short')
    const world = createNodeWorld({ dataFolder })
    const openEngine = world.disk.openEngine?.bind(world.disk)
    world.disk.openEngine =
      openEngine &&
      (async (...args) => {
        const engine = await openEngine(...args)
        const settle = engine.settle.bind(engine)
        engine.settle = () => (--syncs === 0 ? Promise.reject(new Error('interrupted')) : settle())
        return engine
      })
    await expect(expectWhole('1/cut-short', world)).rejects.toThrow('interrupted')
    await expectWhole('1/cut-short', createNodeWorld({ dataFolder }))
  })

  test('does not make a damaged value valid', async () => {
    const dataFolder = unpacked('1/flushed')
    const values = join(dataFolder, 'store/groups/1/keys-1-values')
    for (const file of readdirSync(values).map((name) => join(values, name)))
      writeFileSync(file, readFileSync(file, 'latin1').replaceAll('first 123', 'first 321'), 'latin1')
    await expect(expectWhole('1/flushed', createNodeWorld({ dataFolder }))).rejects.toThrow(
      'a value is unreadable',
    )
  })
})
