// What `record-files.ts` stores, and `files.test.ts` must find again.
import type { World } from 'althing/contracts'
import type { openClusterNode } from 'althing/engines'
import type { Simulation } from 'althing/testing/world'

/** Six chunks, so that no piece of it is empty once it is coded. */
export const coldBytes = 6 * 64 * 1024

/** It repeats, so that the stored folders are small. */
function patterned(length: number): Buffer {
  return Buffer.alloc(length, Buffer.from(Array.from({ length: 61 }, (_, i) => 7 * i + 1)))
}

export const recordedFiles = {
  '/größe/empty': patterned(0),
  '/größe/packed': patterned(20),
  '/größe/appended': patterned(330),
  '/blocks': patterned(600),
}

export const recordedBlob = {
  key: 'own/größe',
  bytes: patterned(coldBytes),
  attributes: { contentType: 'video/mp4', metadata: { by: 'ada' } },
}

/** As the tools of S3 store it. */
export const recordedObject = { Bucket: 'bucket', Key: 'implied/object', ContentType: 'text/csv' }

export const members = Array.from({ length: 9 }, (_, i) => ({ id: i + 1, address: `node${i + 1}:7400` }))
export const nodePlace = { clusterId: 'recorded', directory: 'store' }

/** Starts these members, each after `prepare`. */
export function startNodes(
  simulation: Simulation,
  openNode: typeof openClusterNode,
  started: typeof members,
  prepare: (world: World, id: number) => Promise<void> = async () => {},
) {
  return started.map(({ id }) =>
    simulation.process(`node${id}`, async (world) => {
      await prepare(world, id)
      await openNode({ world, id, members, ...nodePlace })
    }),
  )
}

export async function asClient(simulation: Simulation, body: (world: World) => Promise<void>): Promise<void> {
  let isDone = false
  simulation.process('client', async (world) => {
    await body(world)
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 600_000 })
  if (!isDone) throw new Error('the client has not ended within ten minutes')
}
