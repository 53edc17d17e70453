import { expect, test } from 'vitest'
import { prefixRange } from '../../core/base/bytes.ts'
import type { World } from '../../core/contracts/world.ts'
import { eventually } from '../../core/block/test-bed.test-support.ts'
import { NodeClient } from '../../cluster/client/node-client.ts'
import type { Plain } from '../../cluster/operating/operator-calls.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { BusService } from './bus.ts'
import { busPrefix } from './bus-keys.ts'
import { openClusterNode } from '../open-node.ts'
import { openClusterStore } from '../open-stores.ts'

const address = 'node:7400'

async function operate(world: World, token: string | undefined, name: string, argument: Plain = null) {
  const credentials = token === undefined ? undefined : { token }
  const client = await NodeClient.open(world, address, { credentials })
  try {
    return (await client.operate(name, argument)) as { readonly token: string }
  } finally {
    client.close()
  }
}

test('a user publishes and listens only where its rights reach', async () => {
  const simulation = new Simulation({ seed: 1 })
  simulation.process('node', async (world) => {
    await openClusterNode({ world, id: 1, members: [{ id: 1, address }], clusterId: 'test', access: {} })
  })
  let isDone = false
  simulation.process('client', async (world) => {
    await openClusterStore(world, { endpoints: [address] }).range({ key: 'a' })
    const { token: root } = await operate(world, undefined, 'access.enable')
    const busOf = async (
      name: string,
      rights: readonly string[],
      prefix = busPrefix,
    ): Promise<BusService> => {
      const grant = { rights, ...prefixRange(prefix) }
      await operate(world, root, 'access.role.add', { name })
      await operate(world, root, 'access.role.grant', { name, grant })
      await operate(world, root, 'access.user.add', { name, roles: [name] })
      const { token } = await operate(world, root, 'access.token.create', { user: name })
      return new BusService({
        world,
        store: openClusterStore(world, { endpoints: [address], credentials: { token } }),
      })
    }
    const full = await busOf('full', ['read', 'write', 'lease'])
    const reader = await busOf('reader', ['read', 'lease'])
    const stranger = await busOf('stranger', ['read', 'write', 'lease'], '/other/')
    const denied = { code: 'permission-denied' }
    const heard: unknown[] = []
    await reader.subscribe('a', ({ data }) => heard.push(data))
    await full.publish('a', 1)
    await eventually(world, () => expect(heard).toEqual([1]))
    await expect(reader.publish('a', 2)).rejects.toMatchObject(denied)
    await expect(reader.reply('a', () => 1)).rejects.toMatchObject(denied)
    await expect(stranger.publish('a', 3)).rejects.toMatchObject(denied)
    await expect(stranger.subscribe('a', () => undefined)).rejects.toMatchObject(denied)
    await expect(stranger.request('a', 1)).rejects.toMatchObject(denied)
    await full.publish('a', 4)
    await eventually(world, () => expect(heard).toEqual([1, 4]))
    for (const bus of [full, reader, stranger]) await bus.close()
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 600_000 })
})
