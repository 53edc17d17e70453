// Logs and replication traffic of earlier releases: see `record-peers.ts`.
import { readdirSync } from 'node:fs'
import { type Althing, open } from 'althing'
import type { World } from 'althing/contracts'
import { openClusterNode } from 'althing/engines'
import { Simulation } from 'althing/testing/world'
import { describe, expect, test } from 'vitest'
import { decodeFrame } from '../../src/cluster/transport/message-codec.ts'
import { isGossipFrame } from '../../src/cluster/transport/gossip-frame.ts'
import { asClient, members, nodePlace } from './file-contents.ts'
import { newestRelease } from './release-history.ts'
import type { PeerTraffic } from './record-peers.ts'
import { fromGzippedJson, readStored, storedFile, unpackOnto } from './stored-data.ts'

const pair = members.slice(0, 2)
const pause = ({ timers }: World, ms: number) => new Promise<void>((resolve) => timers.after(ms, resolve))

async function expectWideKeys({ raw }: Althing): Promise<void> {
  const { kvs } = await raw.range({ key: 'wide/', end: 'wide0' }, { consistency: 'serializable' })
  expect(kvs.map(({ key }) => key)).toEqual(['wide/0000000000', 'wide/0000000001'])
}

describe.each(readdirSync(storedFile('peers')))('a cluster of %s', (release) => {
  const { to, frames: hex } = fromGzippedJson<PeerTraffic>(readStored(`peers/${release}/traffic.json.gz`))
  const frames = hex.map((frame) => Buffer.from(frame, 'hex'))

  test('was recorded with log formats 3 and 4', () => {
    const formats = frames
      .slice(1)
      .flatMap((frame) => (isGossipFrame(frame) ? [] : decodeFrame(frame).messages))
      .flatMap(({ message }) => (message.type === 'appendEntries' ? message.entries : []))
      .map(({ data }) => data[0])
    expect(formats).toEqual(expect.arrayContaining([3, 4]))
  })

  test('replays its logs', async () => {
    const simulation = new Simulation({ seed: 2 })
    for (const { id } of pair)
      simulation.process(`node${id}`, async (world) => {
        await unpackOnto(world.disk, readStored(`peers/${release}/node-${id}.json.gz`), nodePlace.directory)
        await openClusterNode({ world, id, members: pair, ...nodePlace })
      })
    await asClient(simulation, async (world) => {
      const althing = await open('althing://node1:7400', { world, timeout: '1m' })
      expect((await althing.queues.open('bulk').receive())?.data).toBe('größe')
      await expectWideKeys(althing)
    })
  })

  if (release !== newestRelease.commit) return

  test('replicates to a follower of this release', async () => {
    const simulation = new Simulation({ seed: 2 })
    simulation.process(`node${to}`, async (world) => {
      await openClusterNode({ world, id: to, members: pair, ...nodePlace })
    })
    await asClient(simulation, async (world) => {
      await pause(world, 1_000)
      const leader = await world.network.connect(`node${to}:7400`, { as: 'node' })
      leader.handle({ frame() {}, closed() {} })
      for (const frame of frames) {
        leader.send(frame)
        await pause(world, 20)
      }
      await expectWideKeys(await open(`althing://node${to}:7400`, { world }))
    })
  })
})
