import { ZooKeeperServers, zooKeeperUnavailable } from '../../test/engines/servers/zookeeper-servers.ts'
import type { Contender, EndpointCluster } from '../cluster.ts'

/** The timing of ZooKeeper's sample configuration. It syncs every write before it acknowledges it, unless told otherwise. */
const config = { tickTime: '2000', initLimit: '10', syncLimit: '5' }
/** The heap that `zkServer.sh` gives a server; the JVM's own choice of compiler and collector. */
const javaFlags = ['-Xmx1000m']

/** A real ensemble of three. */
export const zooKeeper: Contender<EndpointCluster> = {
  unavailable: zooKeeperUnavailable,
  async start() {
    const servers = await ZooKeeperServers.start({ members: 3, config, javaFlags })
    return {
      description: `ZooKeeper ${await servers.version()}, 3 members, defaults`,
      pids: servers.pids,
      endpointAddresses: servers.addresses,
      leader: () => servers.leader(),
      stop: () => servers.stop(),
    }
  },
}
