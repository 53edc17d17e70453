import { createNodeWorld } from 'althing/world'
import { ZooKeeperClient } from '../../../src/interop/zookeeper/zookeeper-client.ts'
import { startLeader } from '../cluster-target.ts'
import type { Entry } from '../entry.ts'

export const entry: Entry = {
  description: "pipelined multis of four sessions through the leader's ZooKeeper API, on three nodes",
  start: () => startLeader('zookeeper'),
  async connect(address, role) {
    const world = createNodeWorld({ dataFolder: '.' })
    const data = Buffer.alloc(16)
    const acl = [{ perms: 31, scheme: 'world', id: 'anyone' }]
    const sessions = await Promise.all(
      [0, 1, 2, 3].map(async (index) => {
        const session = await ZooKeeperClient.open({ world, address, sessionTimeoutMs: 4_000 })
        await session.call('create', { path: `/${role}${index}`, data, acl, flags: 0 })
        return session
      }),
    )
    return {
      async call(turn) {
        const index = turn % sessions.length
        const body = { path: `/${role}${index}`, data, version: -1 }
        const { error } = await (sessions[index] as ZooKeeperClient).call('multi', [{ op: 'setData', body }])
        return error === 0 ? undefined : Promise.reject({ code: `error ${error}` })
      },
      hasLostLease: () => sessions.some(({ lost }) => lost.aborted),
    }
  },
}
