import { expect, test } from 'vitest'
import { overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Blobs } from '../../core/contracts/blobs.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { clientOn } from '../althing.ts'
import { BlobFolder } from './adapters/folder/blob-folder.ts'
import { type FileBed, patterned, replacing, withFiles } from './files.test-support.ts'

const soon = { keepDeletedFor: '20s', collectEvery: '5s' } as const

/** A process removes a file, and ends at once. */
async function leaveGarbage({ another }: FileBed, changed?: Partial<Blobs>): Promise<void> {
  await using writer = another(soon, changed)
  await writer.write('/kept', patterned(70))
  await writer.write('/removed', patterned(100))
  await writer.remove('/removed')
}

const withOnly = (body: (bed: FileBed) => Promise<void>) =>
  withFiles((bed) => bed.files.close().then(() => body(bed)))

test('a process that changes nothing deletes the bytes that an earlier one has left, once they are due', () =>
  withOnly(async (bed) => {
    await leaveGarbage(bed)
    bed.another(soon)
    await sleep(bed.world, 15_000)
    expect(await bed.sizes()).toEqual([70, 100])
    await sleep(bed.world, 15_000)
    expect(await bed.sizes()).toEqual([70])
  }))

test('a reader that may not collect tries once, and logs nothing', () =>
  withOnly(async (bed) => {
    await leaveGarbage(bed)
    const [logged, denied] = [[] as string[], [] as unknown[]]
    const store = overriding(bed.store, {
      grantLease: (request) => (
        denied.push(request), Promise.reject(refusal('permission-denied', 'read only'))
      ),
    })
    const log = (level: string, message: string): void => void (level === 'debug' || logged.push(message))
    bed.another({ ...soon, store, world: { ...bed.world, logger: { log } } })
    await sleep(bed.world, 60_000)
    expect([denied.length, logged]).toEqual([1, []])
  }))

test('a process that changes nothing deletes no blob that another copy of the store may use', () =>
  withOnly(async (bed) => {
    const shared = { place: 'bucket' }
    await using writer = bed.another(soon, shared)
    await Promise.all(['/a', '/b', '/c'].map((path) => writer.write(path, patterned(30))))
    await Promise.all(['/a', '/b'].map((path) => writer.remove(path)))
    await writer.close()
    const keys = async () => (await bed.blobs.list()).blobs.map(({ key }) => key)
    const pack = (await keys()).find((key) => !key.endsWith('.owner')) as string
    await bed.blobs.put(pack.replace(/\/\w+\/\w+-/, '/0123456789abcdef/0123456789abcdef-'), patterned(9))
    const before = await keys()
    bed.another(soon, shared)
    await sleep(bed.world, 40_000)
    expect(await keys()).toEqual(before)
  }))

test.each(['work', 'read'] as const)('a new serverless instance collects when it is called to %s', (call) =>
  simulate(async ({ store, world }) => {
    let aheadMs = 0
    const clock = {
      monotonicMs: () => world.clock.monotonicMs(),
      wallMs: () => world.clock.wallMs() + aheadMs,
    }
    const instance = () =>
      clientOn({ store, world: { ...world, clock } }, 'althing', { serverless: true }).althing
    const count = async () => (await (await store.openBlobs?.())?.list())?.blobs.length
    const { files } = instance()
    await files.write('/removed', 'private')
    await files.remove('/removed')
    await files.close()
    expect(await count()).toBe(1)
    aheadMs = 601_000
    if (call === 'work') await instance().work({ timeout: '10s' })
    else
      await instance()
        .files.list('/')
        .then(() => sleep(world, 2_000))
    expect(await count()).toBe(0)
  }),
)

test('a removed file leaves a pack that is mostly in use within two weeks, or at once with collect', () =>
  withOnly(async (bed) => {
    let aheadMs = 0
    const { clock } = bed.world
    const wallMs = () => clock.wallMs() + aheadMs
    const files = bed.another({
      ...soon,
      world: { ...bed.world, clock: { wallMs, monotonicMs: () => clock.monotonicMs() } },
    })
    await Promise.all([0, 1, 2, 3, 4].map((i) => files.write(`/${i}`, patterned(20, i))))
    await files.remove('/0')
    await sleep(bed.world, 40_000)
    expect(await bed.sizes()).toEqual([100])
    aheadMs = 14 * 86_400_000
    await sleep(bed.world, 15_000)
    expect(await bed.sizes()).toEqual([80])
    await files.remove('/1')
    aheadMs += 60_000
    await files.collect()
    expect([await bed.sizes(), await files.read('/4')]).toEqual([[60], patterned(20, 4)])
  }))

test('an old copy of the blobs refuses writes while the original is in use', () =>
  withOnly(async (bed) => {
    const original = bed.another(soon, { place: 's3://files' })
    await original.write('/a', patterned(70))
    const copy = await (await BlobFolder.open(bed.world)).openBlobs()
    for (const { key } of (await bed.blobs.list()).blobs) await copy.put(key, (await bed.blobs.get(key)).body)
    await sleep(bed.world, 150_000)
    const openBlobs = async () => replacing(copy, { place: 's3://copy' })
    const misled = bed.another({ ...soon, openBlobs })
    await expect(misled.write('/b', 'b')).rejects.toMatchObject({ details: { reason: 'wrong-blobs' } })
    expect(await misled.read('/a')).toEqual(patterned(70))
    await original.close()
    await sleep(bed.world, 300_000)
    await misled.write('/b', 'b')
  }))
