// Folders with files and blobs that earlier releases have written: see `record-files.ts`.
import { existsSync, readdirSync } from 'node:fs'
import { openClusterNode } from 'althing/engines'
import { Simulation } from 'althing/testing/world'
import { describe, expect, test } from 'vitest'
import { asClient, members, nodePlace, startNodes } from './file-contents.ts'
import { expectFiles } from './opened-files.test-support.ts'
import { readStored, storedFile, unpackOnto } from './stored-data.ts'

describe.each(readdirSync(storedFile('files')))('files and blobs of recording %s', (recording) => {
  test('open in a folder', () =>
    asClient(new Simulation({ seed: 1 }), async (world) => {
      await unpackOnto(world.disk, readStored(`files/${recording}/folder.json.gz`), 'data')
      await expectFiles('file:data', world)
    }))

  test('open on seven of nine nodes, a coded block among them', async () => {
    const simulation = new Simulation({ seed: 1 })
    const nameOf = (id: number): string => `files/${recording}/node-${id}.json.gz`
    const left = members.filter(({ id }) => existsSync(storedFile(nameOf(id))))
    expect(left).toHaveLength(7)
    startNodes(simulation, openClusterNode, left, ({ disk }, id) =>
      unpackOnto(disk, readStored(nameOf(id)), nodePlace.directory),
    )
    await asClient(simulation, (world) => expectFiles(`althing://${left[0]?.address}`, world))
  })
})
