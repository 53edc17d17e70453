// Folders whose keys are on disk, as `record-keys.ts` has recorded them.
import { readdirSync } from 'node:fs'
import { openLocalStore } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import { afterAll, describe, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { readJson, readStored, storedFile, unpackFolder } from './stored-data.ts'

afterAll(removeScratchFolders)

describe.each(readdirSync(storedFile('keys')))('keys on disk in format %s', (name) => {
  test.each(['flushed', 'cut-short'])('open with their history and leases: %s', async (kind) => {
    const dataFolder = scratchFolder('keys')
    unpackFolder(readStored(`keys/${name}/${kind}.json.gz`), dataFolder)
    const store = await openLocalStore({
      world: createNodeWorld({ dataFolder }),
      directory: 'store',
      cacheBytes: 64 * 1024,
    })
    try {
      const { kvs } = await store.range({ key: 'key/', end: null })
      const { model } = store.host
      expect({ keys: kvs.length, whole: model.hash(), ...model.stateHash() }).toEqual(
        readJson(`keys/${name}/${kind}.json`),
      )
      expect((await store.leases())[0]?.keys).toEqual(
        kvs.filter(({ lease }) => lease !== 0).map(({ key }) => key),
      )
    } finally {
      await store.close()
    }
  })
})
