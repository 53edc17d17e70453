import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { RedisServer, syncsAlways } from '../../test/engines/servers/redis-server.ts'
import { eventually } from '../../test/engines/servers/server-process.ts'

const slots = 16_384
const readyWithinMs = 120_000

export interface RedisCluster {
  /** Of one primary. */
  readonly address: string
  stop(): Promise<void>
}

/** A process for each copy of each shard, with equal shares of the slots. Each syncs a write before it answers; replicas follow later. */
export async function startRedisCluster(shards: number, copies: number): Promise<RedisCluster> {
  const servers: RedisServer[] = []
  const stop = async (): Promise<void> => void (await Promise.all(servers.map((server) => server.stop())))
  try {
    const busPorts = (await reservePorts(shards * copies)).map(String)
    const settings = {
      ...syncsAlways,
      'cluster-enabled': 'yes',
      'cluster-announce-ip': '127.0.0.1',
      'repl-diskless-sync-delay': '0',
    }
    for (const port of busPorts) servers.push(await RedisServer.start({ ...settings, 'cluster-port': port }))
    const first = servers[0] as RedisServer
    for (const [i, server] of servers.entries()) {
      const [from, end] = [i, i + 1].map((each) => Math.floor((each * slots) / shards)) as [number, number]
      if (i < shards) await server.command('cluster', 'addslotsrange', String(from), String(end - 1))
      if (i > 0) await server.command('cluster', 'meet', ...first.address.split(':'), busPorts[0] as string)
    }
    for (const [i, server] of servers.entries())
      if (i >= shards) await follow(server, servers[i % shards] as RedisServer)
    for (const server of servers) await untilItSays(server, ['cluster', 'info'], 'cluster_state:ok')
    return { address: first.address, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

async function follow(replica: RedisServer, primary: RedisServer): Promise<void> {
  const id = String(await primary.command('cluster', 'myid'))
  await eventually('a replica knows its primary', readyWithinMs, () =>
    replica.command('cluster', 'replicate', id),
  )
  await untilItSays(replica, ['info', 'replication'], 'master_link_status:up')
}

function untilItSays(server: RedisServer, command: readonly [string, string], words: string): Promise<void> {
  return eventually(`Redis says ${words}`, readyWithinMs, async () => {
    const answer = String(await server.command(...command))
    if (!answer.includes(words)) throw new Error(answer)
  })
}
