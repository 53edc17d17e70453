// The front doors as an operator opens and protects them, with the command.
import { readFileSync } from 'node:fs'
import { NodeClient } from 'althing/engines'
import { createNodeWorld, NodeLogger } from 'althing/world'
import { Etcd3 } from 'etcd3'
import { afterAll, afterEach, expect, onTestFinished, test } from 'vitest'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { errorNumbers } from '../../src/interop/zookeeper/records.ts'
import { ZooKeeperClient } from '../../src/interop/zookeeper/zookeeper-client.ts'
import {
  type CertificateFiles,
  hasOpenssl,
  TestAuthority,
} from '../../src/world/certificates.test-support.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { NodeCluster, world } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterEach(killAllChildren)
afterAll(removeScratchFolders)

type Endpoints = { readonly etcd: string; readonly zookeeper: string }
type Pems = { readonly ca: Buffer; readonly cert?: Buffer; readonly key?: Buffer }

function pemsOf({ caFile }: TestAuthority, own?: CertificateFiles): Pems {
  return {
    ca: readFileSync(caFile),
    ...(own && { cert: readFileSync(own.certFile), key: readFileSync(own.keyFile) }),
  }
}

/** What comes of a write at the etcd door. */
async function atEtcd(
  { etcd }: Endpoints,
  pems?: Pems,
  auth?: { username: string; password: string },
): Promise<string> {
  const credentials = pems && { rootCertificate: pems.ca, certChain: pems.cert, privateKey: pems.key }
  // grpc-js gives the host to TLS as the server's name, and Node.js refuses an IP address there.
  const client = new Etcd3({ hosts: etcd.replace('127.0.0.1', 'localhost'), credentials, auth })
  try {
    await client.put('app/1').value('1')
    return 'served'
  } catch (error) {
    return /UNAVAILABLE/.test(String(error)) ? 'shut out' : 'refused'
  } finally {
    client.close()
  }
}

/** The same at the ZooKeeper door. */
async function atZooKeeper(
  { zookeeper: address }: Endpoints,
  tls?: Pems,
  auth?: { username: string; password: string },
): Promise<string> {
  const digest = auth && `${auth.username}:${auth.password}`
  let client: ZooKeeperClient | undefined
  try {
    client = await ZooKeeperClient.open({ world, address, tls, digest })
    const acl = [{ perms: 31, scheme: 'world', id: 'anyone' }]
    const { error } = await client.call('create', { path: '/n', data: new Uint8Array(), acl, flags: 2 })
    return error === errorNumbers.ok ? 'served' : 'refused'
  } catch (error) {
    return client === undefined && !/password/.test(String(error)) ? 'shut out' : 'refused'
  } finally {
    await client?.close()
  }
}

const atBoth = (...args: Parameters<typeof atEtcd>): Promise<string[]> =>
  Promise.all([atEtcd(...args), atZooKeeper(...args)])

test.runIf(hasOpenssl)(
  'both doors ask for what the node asks for: a certificate, and then a user with rights',
  async () => {
    const folder = scratchFolder('doors')
    const authority = new TestAuthority(folder)
    const own = authority.issue('node')
    const tls = { caFile: authority.caFile, ...own }
    const reach = { world: createNodeWorld({ dataFolder: folder, tls, logger: new NodeLogger('error') }) }
    const cluster = await NodeCluster.create(1, { reach })
    const member = cluster.member(1)
    member.servesHttp = false
    const node = member.start({
      args: [
        ...['--tls-ca', tls.caFile, '--tls-cert', own.certFile, '--tls-key', own.keyFile],
        ...['--etcd', '127.0.0.1:0', '--zookeeper', '127.0.0.1:0'],
      ],
    })
    const endpoints = (await node.event({ event: 'listening' })) as Endpoints
    await cluster.ready()
    const [ann, bob] = ['ann', 'bob'].map((name) => pemsOf(authority, authority.issue(name)))
    expect(await atBoth(endpoints, ann)).toEqual(['served', 'served'])
    expect(await atBoth(endpoints)).toEqual(['shut out', 'shut out'])
    expect(await atBoth(endpoints, pemsOf(authority))).toEqual(['shut out', 'shut out'])

    const operator = await NodeClient.open(reach.world, member.address, { timeoutMs: 60_000 })
    onTestFinished(() => operator.close())
    const carl = { username: 'carl', password: 'open sesame' }
    await operator.operate('access.enable')
    await operator.operate('access.user.add', { name: 'ann', roles: ['root'], allowsCertificate: true })
    await operator.operate('access.user.add', { name: 'bob', roles: [], allowsCertificate: true })
    await operator.operate('access.user.add', { name: 'carl', roles: ['root'], password: carl.password })
    expect(await atBoth(endpoints, ann)).toEqual(['served', 'served'])
    expect(await atBoth(endpoints, bob)).toEqual(['refused', 'refused'])
    expect(await atBoth(endpoints, pemsOf(authority, own))).toEqual(['refused', 'refused'])
    expect(await atBoth(endpoints, bob, carl)).toEqual(['served', 'served'])
    expect(await atBoth(endpoints, pemsOf(authority), carl)).toEqual(['shut out', 'shut out'])
    expect(await atBoth(endpoints, bob, { ...carl, password: 'not this one' })).toEqual([
      'refused',
      'refused',
    ])
    const audit = JSON.stringify(await operator.operate('audit.read'))
    for (const line of ['etcd.connect', 'zookeeper.connect', 'sign in', '"who":"bob"'])
      expect(audit).toContain(line)
  },
)

test.each([
  [['--etcd', '10.0.0.1:2379'], /--etcd.*--endpoint-cert/],
  [['--zookeeper', '127.0.0.1:0', '--secret-file', 'secret'], /--zookeeper.*cluster secret/],
  [['--etcd', '127.0.0.1:0', '--endpoint-cert', 'api.pem'], /--endpoint-key/],
  [['--endpoint-insecure'], /--endpoint-insecure.*--etcd or --zookeeper/],
])('a node with %j does not start, and says why', async (args, reason) => {
  const node = (await NodeCluster.create(1)).member(1).start({ args })
  expect((await node.ending()).code).not.toBe(0)
  expect(node.errors).toMatch(reason)
})

test('up keeps the ports of its doors between runs, and the metrics count what they answer', async () => {
  const data = scratchFolder('doors-up')
  const up = async (...flags: readonly string[]): Promise<[Child, Endpoints & { readonly http: string }]> => {
    const child = Child.command(['up', '--nodes', '1', '--data', data, '--json', ...flags])
    onTestFinished(() => child.kill())
    const { nodes } = (await child.event({ protocol: 'raft' })) as { nodes: [Endpoints & { http: string }] }
    return [child, nodes[0]]
  }
  const [etcd, zookeeper] = (await reservePorts(2)).map(String) as [string, string]
  const [first] = await up('--etcd', etcd, '--zookeeper', zookeeper)
  first.signal('SIGTERM')
  await first.ending()
  const [, node] = await up('--etcd', '--zookeeper')
  expect(node).toMatchObject({ etcd: `127.0.0.1:${etcd}`, zookeeper: `127.0.0.1:${zookeeper}` })
  expect(await atBoth(node)).toEqual(['served', 'served'])
  const metrics = await eventually(
    'metrics',
    async () => await (await fetch(`http://${node.http}/metrics`)).text(),
  )
  expect(metrics).toMatch(/^althing_door_requests_total\{door="etcd",method="KV\/Put",outcome="ok".* 1$/m)
  expect(metrics).toMatch(/^althing_door_request_seconds_count\{door="zookeeper",method="create".* 1$/m)
  expect(metrics).toMatch(/^althing_door_connections\{door="zookeeper"/m)
})
