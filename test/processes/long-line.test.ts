// A crowd of waiters in one process, on one lock of a cluster of real processes.
import { setImmediate } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { killAllChildren } from './support/child.ts'
import { NodeCluster, timeout, world } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const waiters = 1_000

let althing: Althing

beforeAll(async () => {
  const cluster = await NodeCluster.startInsecure(3)
  althing = await open(cluster.url, { world, timeout })
})

afterAll(async () => {
  await althing?.close()
  await killAllChildren()
  removeScratchFolders()
})

test('a thousand waiters of one process get a lock one after the other, in the order of their coming', async () => {
  const holder = await althing.locks.acquire('queue', { ttl: '10m' })
  const turns: number[] = []
  let holders = 0
  const waits = Array.from({ length: waiters }, async () => {
    const lock = await althing.locks.acquire('queue', { ttl: '10m', waitTimeout: '20m' })
    holders++
    expect(holders).toBe(1)
    turns.push(lock.token)
    await setImmediate()
    holders--
    await lock.release()
  })
  const all = Promise.all(waits)
  const standing = async (): Promise<number> => (await althing.locks.explain('queue')).waiters.length
  await expect.poll(standing, { interval: 200 }).toBe(waiters)
  await holder.release()
  await all
  expect(turns).toHaveLength(waiters)
  expect(turns).toEqual(turns.toSorted((a, b) => a - b))
})
