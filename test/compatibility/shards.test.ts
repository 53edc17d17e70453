// Folders with sharded stores that earlier releases have written: see `record-shards.ts`. They open in the simulator, at another address than they had.
import { readdirSync } from 'node:fs'
import { openClusterNode } from 'althing/engines'
import { Simulation } from 'althing/testing/world'
import { describe, test } from 'vitest'
import { asClient, members, nodePlace } from './file-contents.ts'
import { expectStores } from './opened-shards.test-support.ts'
import { readJson, readStored, storedFile, unpackOnto } from './stored-data.ts'

describe.each(readdirSync(storedFile('shards')))('sharded stores of recording %s', (recording) => {
  test('open with all their keys, know the tokens of sessions, and go on', async () => {
    const { token } = readJson<{ token: string }>(`shards/${recording}/session.json`)
    const simulation = new Simulation({ seed: 1 })
    simulation.process('node1', async (world) => {
      await unpackOnto(world.disk, readStored(`shards/${recording}/node.json.gz`), nodePlace.directory)
      await openClusterNode({ world, id: 1, members: members.slice(0, 1), ...nodePlace })
    })
    await asClient(simulation, (world) => expectStores('althing://node1:7400', world, token))
  })
})
