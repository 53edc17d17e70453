import { invalidArgument } from '../../../core/contracts/errors.ts'
import { checkLocation } from '../../../core/contracts/location.ts'
import { LinkDelays } from '../../../cluster/serving/link-delays.ts'
import type { NodeServerOptions } from '../../node/node-server.ts'
import { namingOptions } from '../../../cli/address-options.ts'
import { durationMs, certificateFiles } from '../../../cli/arguments.ts'
import type { Typed } from '../../../cli/command-form.ts'
import { type NotedNode, startNotedNode } from './noted-node.ts'
import { securityForm, securityFrom } from '../access/security-arguments.ts'
import { storeForm, storeFrom } from '../store/store-arguments.ts'

export const delaysAbout =
  'for testing: simulated round-trip times between regions, such as 100ms or eu:us=80ms,eu:asia=300ms'

/** The options of every command that runs one node. */
export const nodeForm = {
  ...securityForm,
  ...storeForm,
  '--data <folder>': ['folder for the data', './data/node'],
  '--region <name>': "this node's region; the replicas of each group are spread over regions",
  '--zone <name>': "this node's rack or data centre; within a region, replicas are spread over zones",
  '--delays <list>': delaysAbout,
  '--http <address>': 'serve the HTTP API and the console here, such as 127.0.0.1:7501',
  '--dns <address>': 'answer DNS queries for services here (UDP and TCP), such as 127.0.0.1:8600',
  '--dns-insecure':
    'allow --dns on a non-loopback address, where anyone can look up services without authentication',
  '--etcd <address>': 'serve the etcd v3 API on this address, such as 127.0.0.1:2379',
  '--zookeeper <address>': 'serve the ZooKeeper API on this address, such as 127.0.0.1:2181',
  '--endpoint-cert <file>': 'certificate for --etcd and --zookeeper (PEM; default: --tls-cert)',
  '--endpoint-key <file>': 'private key for --endpoint-cert (PEM)',
  '--endpoint-insecure':
    'let --etcd and --zookeeper serve other machines without a certificate, and while access control is off',
  '--checks <which>': [
    'health checks that this node may run; `all` includes programs, so everyone who may register a service can run programs on this machine',
    'network',
    ['off', 'network', 'all'],
  ],
  '--drain <duration>': ['how long to wait for leadership transfers on SIGTERM', '10s'],
  '--heartbeat <duration>': ['heartbeat interval of the leader', '100ms'],
  '--election-timeout <duration>': [
    'how long a follower waits without a heartbeat before it starts an election',
    '1s',
  ],
} as const

// Runs a node until it ends, and rejects with its failure. On SIGTERM it transfers its leaderships and then closes.
// SIGINT, or a second signal, closes it at once.
export async function runNodeServer(
  options: Typed<typeof nodeForm>,
  place: Pick<NodeServerOptions, 'id' | 'clusterId' | 'members' | 'listen' | 'join' | 'protocol' | 'keys'>,
): Promise<void> {
  const drainMs = durationMs('--drain', options.drain)
  const { ALTHING_CONTROL: control = '' } = process.env
  const { listen, id, members } = place
  const memberAddress = members.find((member) => member.id === id)?.address
  const addresses = {
    '--listen': listen ?? memberAddress,
    '--http': options.http,
    '--dns': options.dns,
    '--etcd': options.etcd,
    '--zookeeper': options.zookeeper,
  }
  const serverOptions: NodeServerOptions = {
    ...place,
    ...checkLocation(options, '--'),
    ...securityFrom(options),
    ...storeFrom(options),
    delays: delaysFrom(options),
    dataFolder: options.data,
    http: options.http,
    dns: options.dns,
    isDnsInsecure: options.dnsInsecure,
    ...endpointsFrom(options),
    checks: options.checks,
    ...(control === '' ? {} : { control }),
    raft: {
      heartbeatMs: durationMs('--heartbeat', options.heartbeat),
      electionTimeoutMs: durationMs('--election-timeout', options.electionTimeout),
    },
  }
  const starting = namingOptions(addresses, () => startNotedNode(serverOptions))
  stopOnSigterm(starting, drainMs)
  const { server, consoleUrl } = await starting
  const { node } = server
  process.stdout.write(
    `${JSON.stringify({ event: 'listening', id: node.id, address: node.address, http: server.httpAddress, console: consoleUrl, dns: server.dnsAddress, ...server.endpointAddresses })}\n`,
  )
  process.once('SIGINT', () => void server.close())
  const failure = await node.closed
  // A failed node still has its HTTP server, which would keep the process alive.
  await server.close()
  if (failure !== undefined) throw failure
}

function endpointsFrom(
  given: Typed<typeof nodeForm>,
): Pick<NodeServerOptions, 'endpoints' | 'endpointTls' | 'isEndpointInsecure'> {
  const { etcd, zookeeper, endpointCert, endpointKey, endpointInsecure: isEndpointInsecure } = given
  const endpointTls = certificateFiles('--endpoint-', endpointCert, endpointKey)
  const hasEndpoint = etcd !== undefined || zookeeper !== undefined
  if (!hasEndpoint && (endpointTls !== undefined || isEndpointInsecure === true)) {
    const flag = endpointTls === undefined ? '--endpoint-insecure' : '--endpoint-cert'
    throw invalidArgument(flag, endpointCert ?? true, 'given together with --etcd or --zookeeper')
  }
  return { endpoints: { etcd, zookeeper }, endpointTls, isEndpointInsecure }
}

function delaysFrom({ delays, region }: Typed<typeof nodeForm>): LinkDelays | undefined {
  if (delays === undefined) return undefined
  if (region === undefined) throw invalidArgument('--region', region, 'given together with --delays')
  return new LinkDelays('--delays', delays)
}

/**
 * Drains on SIGTERM. It listens before the start has finished, since a node votes before its HTTP server is up. Until
 * then, a second signal kills the process.
 */
function stopOnSigterm(starting: Promise<NotedNode>, drainMs: number): void {
  const drain = ({ server }: NotedNode): void => {
    const stop = (): void => void server.close()
    process.once('SIGTERM', stop)
    server.node.drain(drainMs).then(stop, stop)
  }
  // The caller reports a start that failed.
  process.once('SIGTERM', () => void starting.then(drain, () => undefined))
}
