// Today's files, changed as a later release would write them: a higher format, with the right checksum.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { afterAll, describe, expect, test } from 'vitest'
import { decodeDescription } from '../../src/blocks/files/adapters/folder/blob-file.ts'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { KnownMembers } from '../../src/cluster/members/known-members.ts'
import { SnapshotFileReader } from '../../src/cluster/snapshots/reader.ts'
import { SnapshotFileWriter } from '../../src/cluster/snapshots/writer.ts'
import { signatureBytes } from '../../src/cluster/state/checkpoint.ts'
import { seal } from '../../src/cluster/state/key-records.ts'
import { encodeCheckedJson } from '../../src/cluster/wal/checked-json.ts'
import { readItems } from '../../src/cluster/wal/items.ts'
import { jsonBytes } from '../../src/core/base/json-bytes.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { SnapshotReader } from '../../src/core/model/snapshot-reader.ts'
import { StoreModel } from '../../src/core/model/store-model.ts'
import { open } from '../../src/index.ts'
import { readOf } from '../../src/server/backup/backup-sections.ts'
import { createNodeWorld } from '../../src/blocks/exports/world/index.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'

afterAll(removeScratchFolders)

const tooNew = { code: 'incompatible-peer', message: expect.stringMatching(/use a newer Althing/) }
const logger = { log() {} }
const silent = { debug() {}, info() {}, warn() {}, error() {} }
const cacheBytes = 4_096

/** A folder with a log and a snapshot. With a small cache its keys are on disk, and its snapshot is a checkpoint. */
async function written(cacheBytes?: number) {
  const folder = scratchFolder('newer')
  const world = createNodeWorld({ dataFolder: folder, logger })
  const store = await openLocalStore({ world, directory: 'store', snapshotEntries: 10, cacheBytes })
  const snapshots = () =>
    readdirSync(join(folder, 'store/groups/1')).filter((name) => name.endsWith('.state'))
  for (let i = 0; i < 60 || snapshots().length === 0; i++)
    await store.txn({ then: [{ op: 'put', key: `key/${i}`, value: new Uint8Array(1_000) }] })
  await store.close()
  const edit = (path: string, change: (bytes: Buffer) => Uint8Array | void): void => {
    const bytes = readFileSync(join(folder, path))
    writeFileSync(join(folder, path), change(bytes) ?? bytes)
  }
  const reopen = () =>
    open(`file:${folder}`, { cacheBytes, logger: silent }).then((althing) => althing.close())
  return { world, edit, reopen, snapshot: `store/groups/1/${snapshots().sort().at(-1)}` }
}

async function raiseStateFormat({ disk }: World, path: string): Promise<void> {
  const reader = await SnapshotFileReader.open(await disk.open(path), path)
  const chunks: Uint8Array[] = []
  for await (const chunk of reader.chunks()) chunks.push(chunk)
  await reader.close()
  const file = await disk.open(path)
  const writer = new SnapshotFileWriter(file, reader.meta, 1_024)
  await writer.start()
  await writer.add(Buffer.concat(chunks).fill(5, signatureBytes - 1, signatureBytes))
  await writer.finish()
  await file.close()
}

describe('a folder of a later release asks for a newer Althing', () => {
  test('by its identity, unless the checksum fails', async () => {
    const { edit, reopen } = await written()
    edit('store/identity.json', (bytes) => Buffer.from(String(bytes).replace('"format":1', '"format":3')))
    await expect(reopen()).rejects.toMatchObject({ code: 'corrupt' })
    edit('store/identity.json', () => encodeCheckedJson(2, { owner: { cluster: 'local' } }))
    await expect(reopen()).rejects.toMatchObject({ ...tooNew, details: { version: 2, newest: 1 } })
  })

  test('by the header of its log, and opens again once that is readable', async () => {
    const { edit, reopen } = await written()
    const setFormat = (format: number) =>
      edit('store/wal-0000000001.log', (bytes) => {
        bytes.writeUInt32LE(format, 8)
        bytes.writeUInt32LE(crc32(bytes.subarray(0, 508)), 508)
      })
    setFormat(3)
    await expect(reopen()).rejects.toMatchObject(tooNew)
    setFormat(2)
    await reopen()
  })

  test('by a command in its log', async () => {
    const { world, reopen } = await written()
    const store = await openLocalStore({ world, directory: 'store' })
    await new Promise((done) => store.host.group.propose(Uint8Array.of(6, 0), undefined, done))
    await store.close()
    await expect(reopen()).rejects.toMatchObject(tooNew)
  })

  test('by the header of its snapshot, unless the checksum fails', async () => {
    const { edit, reopen, snapshot } = await written()
    edit(snapshot, (bytes) => void bytes.writeUInt32LE(3, 8))
    await expect(reopen()).rejects.toMatchObject({ code: 'corrupt' })
    edit(snapshot, (bytes) => {
      const meta = bytes.subarray(24, 24 + bytes.readUInt32LE(16))
      bytes.writeUInt32LE(crc32(meta, crc32(bytes.subarray(0, 20))), 20)
    })
    await expect(reopen()).rejects.toMatchObject(tooNew)
  })

  test.each([undefined, cacheBytes])('by its snapshot or checkpoint, with a cache of %s', async (bytes) => {
    const { world, reopen, snapshot } = await written(bytes)
    await raiseStateFormat(world, snapshot)
    await expect(reopen()).rejects.toMatchObject(tooNew)
  })

  test('by its keys on disk', async () => {
    const { world, reopen } = await written(cacheBytes)
    const index = await world.disk.openEngine?.('store/groups/1/keys-1-index', false)
    await index?.write([['head', seal(Buffer.of(3, 0, 0, 0, 0), crc32('head'))]])
    await index?.close()
    await expect(reopen()).rejects.toMatchObject(tooNew)
  })
})

test("so do a node's list of members, an item of its log, a blob file and a backup's section", async () => {
  const dataFolder = scratchFolder('newer')
  writeFileSync(join(dataFolder, 'known-members.json'), encodeCheckedJson(2, {}))
  await expect(KnownMembers.read(createNodeWorld({ dataFolder }), '.')).rejects.toMatchObject(tooNew)
  const thrown = expect.objectContaining(tooNew)
  expect(() => readItems(Buffer.of(9, 1, 0, 0, 0))).toThrow(thrown)
  expect(() => decodeDescription(jsonBytes({ format: 2 }), 'a')).toThrow(thrown)
  const snapshot = Buffer.concat([...new StoreModel().snapshot()]).fill(5, signatureBytes - 1, signatureBytes)
  expect(() => readOf('a.bak', 'the store', () => [...new SnapshotReader().add(snapshot)])).toThrow(thrown)
})
