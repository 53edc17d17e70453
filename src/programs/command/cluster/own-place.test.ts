import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { encodeJoinToken } from '../../../cluster/members/join-token.ts'
import { storeDirectory } from '../../../engines/open/data-folder.ts'
import { writeIdentity } from '../../../cluster/wal/identity.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { parseMembers, placeFrom } from './node-command.ts'
import { ownPlace, type Place } from './own-place.ts'

const members = parseMembers('1=a:7400,2=b:7400,3=c:7400')
let data: string
let joinFile: string

beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), 'althing-place-'))
  joinFile = join(data, 'join.token')
})
afterEach(() => rmSync(data, { recursive: true }))

const placeOf = (advertise: string): Promise<Place> =>
  ownPlace({ advertise, members, cluster: 'shop', data, joinFile })

const invite = (id: number): void =>
  writeFileSync(
    joinFile,
    `${encodeJoinToken({ clusterId: 'shop-2', id, secret: 'f'.repeat(32), members })}\n`,
  )

async function keep(clusterId: string, nodeId: number, dataFolder = data): Promise<void> {
  mkdirSync(join(dataFolder, storeDirectory), { recursive: true })
  await writeIdentity(createNodeWorld({ dataFolder }).disk, storeDirectory, { clusterId, nodeId })
}

test('an empty folder founds the cluster, but only at the address of a founder', async () => {
  expect(await placeOf('b:7400')).toEqual({ id: 2, clusterId: 'shop', members })
  await expect(placeOf('d:7400')).rejects.toThrow(/--advertise is "d:7400".*a:7400, b:7400, c:7400/)
})

test('an empty folder joins with a token, and again if it stopped before it was admitted', async () => {
  invite(4)
  const joining = { id: 4, clusterId: 'shop-2', join: { secret: 'f'.repeat(32) } }
  expect(await placeOf('c:7400')).toMatchObject(joining)
  await keep('shop-2', 4)
  expect(await placeOf('c:7400')).toMatchObject(joining)
})

test("a folder keeps its number and cluster, whatever the flags or another node's token say", async () => {
  await keep('shop-2', 4)
  invite(5)
  expect(await placeOf('c:7400')).toEqual({
    id: 4,
    clusterId: 'shop-2',
    members: parseMembers('1=a:7400,2=b:7400,4=c:7400'),
  })
})

test('a damaged or unreadable token never founds a cluster', async () => {
  writeFileSync(joinFile, 'althing-join-1...')
  await expect(placeOf('c:7400')).rejects.toMatchObject({ code: 'invalid-argument' })
  joinFile = data
  await expect(placeOf('c:7400')).rejects.toThrow(/--join-file/)
})

test.each([{ id: '2' }, { advertise: 'b:7400' }])(
  'the parent of a restored folder founds no cluster: %o',
  async (flags) => {
    const start = (folder: string): Promise<Place> =>
      placeFrom({ ...flags, members: '1=a:7400,2=b:7400', cluster: 'shop-2', protocol: 'raft', data: folder })
    const restored = join(data, 'node-2')
    await keep('shop-2', 2, restored)
    await expect(start(data)).rejects.toThrow(`--data ${restored} --cluster shop-2`)
    expect(await start(restored)).toMatchObject({ id: 2 })
    await keep('shop-2', 2)
    expect(await start(data)).toMatchObject({ id: 2 })
  },
)
