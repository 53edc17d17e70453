import { readFileSync } from 'node:fs'
import { Etcd3 } from 'etcd3'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Method } from '../../engines/etcd/messages.ts'
import { methods } from '../../engines/etcd/messages.ts'
import { hasOpenssl, TestAuthority } from '../../world/certificates.test-support.ts'
import { EndpointFixture, rootPassword } from '../endpoints/endpoint-fixture.test-support.ts'
import {
  authMethods as auth,
  clusterMethods,
  electionMethods,
  lockMethods,
  maintenanceMethods,
  permissionType,
} from './admin-messages.ts'
import { tokenLifeMs } from './sign-in-tokens.ts'
import { WireClient } from './wire-client.test-support.ts'

const invalidToken = '16 etcdserver: invalid auth token'
const denied = '7 etcdserver: permission denied'
const password = 'long enough'
let bed: EndpointFixture

function connect(token?: string, node = 0, own = bed): WireClient {
  const client = new WireClient(own.address('etcd', node), {}, token === undefined ? {} : { token })
  onTestFinished(() => client[Symbol.dispose]())
  return client
}

async function tokenOf(name: string, secret = password, node = 0): Promise<string> {
  return (await connect(undefined, node).call(auth.authenticate, { name, password: secret })).token
}

/** May read and write the keys that begin with its name and a slash. */
async function addUser(name: string): Promise<void> {
  const root = connect(bed.rootToken, 1)
  await root.call(auth.userAdd, { name, password })
  await root.call(auth.roleAdd, { name })
  const permission = { type: permissionType.readWrite, key: `${name}/`, rangeEnd: `${name}0` }
  await root.call(auth.roleGrantPermission, { name, permission })
  await root.call(auth.userGrantRole, { name, role: name })
}

describe('with access control on', () => {
  beforeAll(async () => {
    // These clients do not retry, so a stall of this process must not start an election.
    const server = { raft: { electionTimeoutMs: 3_000, heartbeatMs: 100 } }
    bed = await EndpointFixture.open({ nodes: 3, endpoints: ['etcd'], hasAccessControl: true, server })
  })
  afterAll(() => bed.close())

  test('a token holds at every node and after a restart, until the password changes', async () => {
    await addUser('ann')
    const token = await tokenOf('ann', password, 2)
    const read = (node: number) => connect(token, node).outcome(methods.range, { key: 'ann/a' })
    await bed.stop(2)
    await bed.start(2)
    await tokenOf('ann', password, 2)
    for (const node of [0, 1, 2]) expect(await read(node)).toMatchObject({ count: 0 })
    await connect(bed.rootToken).call(auth.userChangePassword, { name: 'ann', password: 'another one' })
    for (const node of [0, 1, 2]) expect(await read(node)).toBe(invalidToken)
    expect(await connect().outcome(auth.authenticate, { name: 'ann', password })).toBe(
      '3 etcdserver: authentication failed, invalid user ID or password',
    )
  })

  test('a token that was changed, or has ended, is refused so that the client signs in again', async () => {
    await addUser('bob')
    const [own, root] = [await tokenOf('bob'), await tokenOf('root', rootPassword)]
    const status = (token?: string) => connect(token).outcome(maintenanceMethods.status, {})
    const mixed = own
      .split('.')
      .with(3, root.split('.')[3] as string)
      .join('.')
    for (const token of [mixed, own.slice(0, -1), own.replace('etcd.1.', 'etcd.2.'), 'nonsense'])
      expect(await status(token)).toBe(invalidToken)
    expect(await status()).toBe('3 etcdserver: user name is empty')
    expect(await status(own)).toMatchObject({ isLearner: false })
    const { clock } = bed.server().world
    const later = vi.spyOn(clock, 'wallMs').mockReturnValue(clock.wallMs() + tokenLifeMs + 1)
    onTestFinished(() => later.mockRestore())
    expect(await status(own)).toBe(invalidToken)
  })

  test('a user without the right admin gets its keys and leases, and no administration', async () => {
    await addUser('cat')
    const cat = connect(await tokenOf('cat'))
    expect(await cat.outcome(lockMethods.lock, { name: 'cat/lock' })).toHaveProperty('key')
    expect(await cat.outcome(lockMethods.lock, { name: 'other' })).toBe(denied)
    expect(await cat.outcome(electionMethods.leader, { name: 'other' })).toBe(denied)
    const { authenticate: _, status: __, ...ofAuth } = auth
    const { remove, update, promote } = clusterMethods
    const { defragment, hash, hashKv, snapshot, moveLeader } = maintenanceMethods
    const all: Method<object, unknown>[] = [
      ...Object.values(ofAuth),
      remove,
      update,
      promote,
      defragment,
      hash,
      hashKv,
      snapshot,
      moveLeader,
    ]
    for (const method of all)
      expect(await cat.outcome(method, { name: 'cat', role: 'root' }), method.path).toBe(denied)
  })

  test('changes are those of our access control, and are in the audit log without the password', async () => {
    await addUser('dan')
    expect(await bed.operate('access.role.list')).toContainEqual({
      name: 'dan',
      grants: [{ rights: ['read', 'write', 'lease'], key: 'dan/', end: 'dan0' }],
    })
    const lines = await bed.server(1).node.access.audit?.tail(100)
    expect(lines).toContainEqual(
      expect.objectContaining({
        who: 'root',
        what: 'access.user.add',
        details: { name: 'dan', password: '(not shown)' },
      }),
    )
    const root = connect(bed.rootToken)
    const roles = ['r1', 'r2', 'r3']
    for (const name of roles) await root.call(auth.roleAdd, { name })
    await Promise.all([
      ...roles.map((role, node) =>
        connect(bed.rootToken, node).call(auth.userGrantRole, { name: 'dan', role }),
      ),
      root.call(auth.userRevokeRole, { name: 'dan', role: 'dan' }),
    ])
    expect((await root.call(auth.userGet, { name: 'dan' })).names).toEqual(roles)
  })

  test.each([
    [
      'right',
      (root: WireClient, name: string) =>
        root.call(auth.roleRevokePermission, { name, key: `${name}/`, rangeEnd: `${name}0` }),
    ],
    ['user', (root: WireClient, name: string) => root.call(auth.userDelete, { name })],
  ])('a revoked %s ends open watches and waits', async (name, revoke) => {
    await addUser(name)
    const [client, root] = [connect(await tokenOf(name), 2), connect(bed.rootToken)]
    await root.call(lockMethods.lock, { name: `${name}/lock` })
    const watch = client.stream(methods.watch)
    watch.send({ create: { key: `${name}/lock/`, rangeEnd: `${name}/lock0` } })
    expect(await watch.next()).toMatchObject({ created: true })
    const waiting = client.outcome(lockMethods.lock, { name: `${name}/lock` })
    expect((await watch.next()).events).toHaveLength(1)
    const observer = client.stream(electionMethods.observe)
    observer.send({ name: `${name}/lock` })
    await observer.next()
    await revoke(root, name)
    await root.call(methods.put, { key: `${name}/lock/secret` })
    const refusal = name === 'user' ? invalidToken : denied
    expect(await waiting).toBe(refusal)
    await expect(observer.next()).rejects.toMatchObject({ code: Number.parseInt(refusal, 10) })
    expect(await watch.next().catch(() => ({ canceled: true, events: [] }))).toMatchObject({
      canceled: true,
      events: [],
    })
  })
})

test('access control is switched on only for a root who can sign in, and root stays', async () => {
  await using own = await EndpointFixture.open({ endpoints: ['etcd'] })
  const client = connect(undefined, 0, own)
  expect(await client.outcome(auth.authenticate, { name: 'root', password })).toBe(
    '9 etcdserver: authentication is not enabled',
  )
  expect(await client.outcome(auth.enable, {})).toBe('9 etcdserver: root user does not exist')
  expect(await client.outcome(auth.userAdd, { name: 'root', password: 'short' })).toMatch(
    /^3 .*password.*8 to 1024 bytes/,
  )
  await own.operate('access.user.add', { name: 'root' })
  expect(await client.outcome(auth.enable, {})).toBe('9 etcdserver: root user does not have root role')
  await client.call(auth.userGrantRole, { name: 'root', role: 'root' })
  expect(await client.outcome(auth.enable, {})).toMatch(/^9 .*no user with the role root who can sign in/)
  await client.call(auth.userChangePassword, { name: 'root', password })
  await client.call(auth.enable, {})
  expect(await own.operate('access.status')).toMatchObject({ isEnabled: true, tokens: 0 })

  const root = connect((await client.call(auth.authenticate, { name: 'root', password })).token, 0, own)
  const invalid = '3 etcdserver: invalid auth management'
  expect(await root.outcome(auth.userDelete, { name: 'root' })).toBe(invalid)
  expect(await root.outcome(auth.userRevokeRole, { name: 'root', role: 'root' })).toBe(invalid)
  expect(await root.outcome(auth.roleDelete, { name: 'root' })).toBe(invalid)
  await root.call(auth.roleAdd, { name: 'all' })
  expect(
    await root.outcome(auth.roleGrantPermission, { name: 'all', permission: { key: 'b', rangeEnd: 'a' } }),
  ).toBe(invalid)
  const permission = { type: permissionType.read, key: '\0', rangeEnd: '\0' }
  await root.call(auth.roleGrantPermission, { name: 'all', permission })
  expect((await root.call(auth.roleGet, { name: 'all' })).permissions).toEqual([permission])
  await root.call(auth.roleRevokePermission, { name: 'all', ...permission })
  await root.call(auth.disable, {})
  expect(await client.call(auth.status, {})).toMatchObject({ enabled: false })
})

test.skipIf(!hasOpenssl)(
  'a certificate signs in as the user with its common name, if that user allows it',
  async () => {
    await using folder = await EndpointFixture.open({ endpoints: [] })
    const authority = new TestAuthority(folder.folder)
    const tls = { ...authority.issue('node'), caFile: authority.caFile }
    await using own = await EndpointFixture.open({
      endpoints: ['etcd'],
      hasAccessControl: true,
      server: { tls },
    })
    const as = (name: string, auth?: { username: string; password: string }): Etcd3 => {
      const { certFile, keyFile } = authority.issue(name, `${name}-${auth?.username}`)
      const [rootCertificate, certChain, privateKey] = [authority.caFile, certFile, keyFile].map((file) =>
        readFileSync(file),
      )
      const credentials = { rootCertificate: rootCertificate as Buffer, certChain, privateKey }
      // grpc-js gives the host to TLS as the server's name, and Node.js 26 refuses an IP address there.
      const hosts = own.address('etcd').replace('127.0.0.1', 'localhost')
      const client = new Etcd3({ hosts, credentials, auth })
      onTestFinished(() => client.close())
      return client
    }
    const root = as('eve', { username: 'root', password: rootPassword })
    await root.auth.userAdd({ name: 'eve', options: { no_password: true } })
    await (await root.role('e').create()).grant({ permission: 'Readwrite', key: 'e' })
    await root.user('eve').addRole('e')
    const eve = as('eve')
    await eve.put('e').value('mine')
    await expect(eve.get('f').string()).rejects.toThrow('permission denied')
    for (const name of ['root', 'node'])
      await expect(as(name).get('e').string()).rejects.toThrow('permission denied')
  },
)
