import { randomUUID } from 'node:crypto'
import { createNodeWorld } from 'althing/world'
import { errorNumbers } from '../../src/interop/zookeeper/records.ts'
import { type Answer, ZooKeeperClient } from '../../src/interop/zookeeper/zookeeper-client.ts'
import { type Operate, runClients } from './closed-loop.ts'
import type { ClosedLoopReport, ZnodesRequest } from './load.ts'

const acl = [{ perms: 31, scheme: 'world', id: 'anyone' }]
const flags = { persistent: 0, sequential: 2 } as const

/** Sets, gets or creates nodes in closed loops. The nodes of sets and gets stay for the next run. */
export async function runZnodes(request: ZnodesRequest): Promise<ClosedLoopReport> {
  const { addresses, clients } = request
  const world = createNodeWorld({ dataFolder: '.' })
  const sessions = await Promise.all(
    Array.from({ length: clients }, (_, client) =>
      ZooKeeperClient.open({ world, address: addresses[client % addresses.length] as string }),
    ),
  )
  try {
    return await runClients(await prepare(sessions, request), request)
  } finally {
    await Promise.all(sessions.map((session) => session.close()))
  }
}

async function prepare(sessions: readonly ZooKeeperClient[], request: ZnodesRequest): Promise<Operate> {
  const { operation, keysPerClient } = request
  const data = Buffer.alloc(request.valueBytes, 0x61)
  const of = (client: number) => sessions[client] as ZooKeeperClient
  const create = (client: number, path: string, kind: keyof typeof flags) =>
    of(client).call('create', { path, data, acl, flags: flags[kind] }).then(check)
  if (operation === 'create') {
    const parent = `/bench-${randomUUID()}`
    await create(0, parent, 'persistent')
    return (client) => create(client, `${parent}/n`, 'sequential')
  }
  await Promise.all(
    sessions.map(async (session, client) => {
      const parent = `/bench-${client}`
      await session.call('sync', { path: parent })
      if ((await session.call('exists', { path: parent, watch: false })).error === errorNumbers.ok) return
      await create(client, parent, 'persistent')
      for (let key = 0; key < keysPerClient; key++) await create(client, `${parent}/${key}`, 'persistent')
    }),
  )
  return (client, turn) => {
    const path = `/bench-${client}/${turn % keysPerClient}`
    if (operation === 'get') return of(client).call('getData', { path, watch: false }).then(check)
    return of(client).call('setData', { path, data, version: -1 }).then(check)
  }
}

function check({ error }: Answer<unknown>): void {
  if (error !== errorNumbers.ok) throw new Error(`the answer is ZooKeeper's error ${error}`)
}
