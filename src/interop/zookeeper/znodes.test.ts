import { describe, expect, test } from 'vitest'
import { anonymous } from '../../cluster/access/principal.ts'
import { bytesFromText, prefixRange } from '../../core/base/bytes.ts'
import type { World } from '../../core/contracts/world.ts'
import { keysUnder, sleep } from '../../core/block/test-bed.test-support.ts'
import { commitSteps } from '../../blocks/tree/tree-commit.ts'
import { Tree } from '../../blocks/tree/tree.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { EndpointFixture } from '../endpoints/endpoint-fixture.test-support.ts'
import type { EndpointStore } from '../endpoints/endpoint-host.ts'
import { errorNumbers, type Request, type Step } from './records.ts'
import { admits, openAcl, storedAcl } from './znodes-acl.ts'
import { changesOf, znodeKeys } from './znodes-changes.ts'
import type { ReadName, WriteRequest, ZnodeCaller } from './znodes-types.ts'
import { Znodes } from './znodes.ts'
import { ZooKeeperClient } from './zookeeper-client.ts'
import { openClusterNode } from '../../blocks/open-node.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'

const { ok, noNode, noAuth, nodeExists, badArguments } = errorNumbers
const some = bytesFromText('some')

class Place {
  readonly world: World
  readonly store: EndpointStore
  readonly tree: Tree
  readonly node: ClusterNode
  znodes: Znodes
  caller: ZnodeCaller

  constructor(world: World, node: ClusterNode, store: EndpointStore) {
    this.world = world
    this.node = node
    this.store = store
    this.tree = new Tree({ world, store })
    this.znodes = new Znodes({ world, node, own: store })
    this.caller = { principal: anonymous, store, identities: [], session: 0 }
  }

  read<Name extends ReadName>(name: Name, path: string) {
    return this.znodes.read(this.caller, name, path)
  }

  async write(request: WriteRequest): Promise<number> {
    return (await this.znodes.write(this.caller, request)).error
  }
}

async function inSimulator(body: (place: Place) => Promise<void>): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  const member = { id: 1, address: 'node:7400' }
  let isDone = false
  simulation.process('node', async (world) => {
    const node = await openClusterNode({ world, id: 1, members: [member], clusterId: 'test' })
    await body(new Place(world, node, openClusterStore(world, { endpoints: [member.address] })))
    isDone = true
  })
  await simulation.runUntil(() => isDone)
}

function create(path: string, flags = 0): Extract<Step, { op: 'create' }> {
  return { op: 'create', body: { path, data: null, acl: openAcl, flags } }
}

function set(path: string): Extract<Step, { op: 'setData' }> {
  return { op: 'setData', body: { path, data: some, version: -1 } }
}

describe('the endpoint and althing.tree', () => {
  test('see the same nodes, and only the endpoint checks ACLs', () =>
    inSimulator(async (place) => {
      const { tree } = place
      await tree.create('/ours', some)
      expect(place.read('getData', '/ours').body).toMatchObject({ data: some, stat: { version: 0 } })
      expect(place.read('getACL', '/ours').body?.acl).toEqual(openAcl)
      const acl = [{ perms: 31, scheme: 'digest', id: 'ann:hash' }]
      await place.write({ op: 'create', body: { path: '/ours/theirs', data: null, acl, flags: 0 } })
      expect((await tree.getData('/ours/theirs')).data).toHaveLength(0)
      await tree.setData('/ours/theirs', some)
      expect(place.read('getData', '/ours/theirs').error).toBe(noAuth)
      expect(await tree.create('/ours/n', some, { sequential: true })).toBe('/ours/n0000000001')
    }))

  test('the endpoint starts the time of a ttl node on a lease again', () =>
    inSimulator(async (place) => {
      await place.tree.create('/t', some, { kind: 'ttl', ttl: '2s' })
      for (const expected of [ok, ok, ok]) {
        await sleep(place.world, 1_500)
        expect(await place.write(set('/t'))).toBe(expected)
      }
      await sleep(place.world, 3_000)
      expect(await keysUnder(place.store, '/althing/tree/nodes')).toEqual([])
    }))

  test('a restored node has the stat and the next number that it was given', () =>
    inSimulator(async (place) => {
      const given = { op: 'restore', data: null, ctime: 5, mtime: 9, version: 7, aversion: 2 } as const
      const parent = { ...given, path: '/p', births: 40 }
      await commitSteps(place, [parent, { ...given, path: '/p/c', births: 0 }])
      await commitSteps(place, [{ ...parent, version: 12 }])
      const stat = { ctime: 5, mtime: 9, version: 12, aversion: 2, cversion: 79, numChildren: 1 }
      expect(place.read('getData', '/p').body).toMatchObject({ data: null, stat })
      expect((await place.znodes.write(place.caller, create('/p/', 2))).body).toEqual({
        path: '/p/0000000040',
      })
    }))
})

describe('nodes', () => {
  test('the root takes data, and /zookeeper is there but cannot be changed', () =>
    inSimulator(async (place) => {
      expect(place.read('getChildren2', '/').body).toMatchObject({
        children: ['zookeeper'],
        stat: { numChildren: 1, cversion: -1 },
      })
      expect(place.read('getChildren', '/zookeeper').body?.children).toEqual(['config', 'quota'])
      expect(await place.write(set('/'))).toBe(ok)
      expect(place.read('getData', '/').body).toMatchObject({ data: some, stat: { version: 1, czxid: 0 } })
      const remove = (path: string): WriteRequest => ({ op: 'delete', body: { path, version: -1 } })
      const requests = [
        create('/'),
        create('/zookeeper'),
        create('/zookeeper/quota/a'),
        remove('/'),
        remove('/zookeeper'),
      ]
      const errors = await Promise.all(requests.map((request) => place.write(request)))
      expect(errors).toEqual([nodeExists, nodeExists, noAuth, badArguments, badArguments])
    }))

  test('paths and data go as far as the store allows, and multis as far as a request does', () =>
    inSimulator(async (place) => {
      for (let depth = 1; depth <= 140; depth++)
        expect(await place.write(create('/d'.repeat(depth)))).toBe(ok)
      expect(place.read('getAllChildrenNumber', '/d').body?.count).toBe(139)
      expect((await place.tree.children('/d'.repeat(99))).names).toEqual(['d'])
      expect(await place.write(create(`/${'x'.repeat(3_999)}`))).toBe(ok)
      expect(await place.write(create(`/${'x'.repeat(4_000)}`))).toBe(badArguments)
      const sized = (bytes: number) =>
        place.write({ op: 'setData', body: { path: '/d', data: new Uint8Array(bytes), version: -1 } })
      expect([await sized(2 ** 20 - 1), await sized(2 ** 20)]).toEqual([ok, badArguments])
      const many = async (length: number, name: string) => {
        const body = Array.from({ length }, (_, index) => create(`/d/${name}${index}`))
        return ((await place.znodes.write(place.caller, { op: 'multi', body })).body as unknown[])[0]
      }
      expect(await many(1_000, 'a')).toEqual({ op: 'create', body: { path: '/d/a0' } })
      expect(place.read('exists', '/d').body?.stat.numChildren).toBe(1_001)
    }))

  test('the steps of a multi are told in their order, also when they fill more than one value', () =>
    inSimulator(async (place) => {
      const paths = Array.from({ length: 300 }, (_, index) => `/${'x'.repeat(3_900)}${300 - index}`)
      await place.write({ op: 'multi', body: paths.map((path) => create(path)) })
      const { model } = place.node.host
      const events = model.eventsBetween(znodeKeys, model.revision, model.revision)[0]?.events ?? []
      expect(changesOf(events).map(({ path }) => path.slice(3_900))).toEqual(
        paths.map((path) => path.slice(3_900)),
      )
      const parts = () =>
        model
          .keysIn(prefixRange('/althing/tree/children/00 steps'))
          .map(({ value }) => value.length <= 2 ** 20)
      expect(parts()).toEqual([true, true])
      await place.write({ op: 'multi', body: [create('/a'), create('/b')] })
      expect(parts()).toEqual([true])
    }))

  test('containers and TTL nodes are cleared away once they are empty, and no sooner', () =>
    inSimulator(async (place) => {
      const body = { data: null, acl: openAcl }
      const paths = ['/unused', '/used', '/short', '/long', '/parent', '/parent/child']
      const left = () => paths.filter((path) => place.read('exists', path).error === ok)
      place.caller = { ...place.caller, session: (await place.store.grantLease({ ttlMs: 1_000 })).lease }
      for (const path of ['/unused', '/used'])
        await place.write({ op: 'createContainer', body: { ...body, path, flags: 4 } })
      for (const [path, ttl] of [
        ['/short', 1],
        ['/long', 100_000],
        ['/parent', 1],
      ] as const)
        await place.write({ op: 'createTTL', body: { ...body, path, flags: 5, ttl } })
      await place.write(create('/used/child', 1))
      await place.write(create('/parent/child'))
      await sleep(place.world, 61_000)
      expect(left()).toEqual(['/unused', '/long', '/parent', '/parent/child'])
      await place.write(set('/long'))
      await place.tree.delete('/parent/child')
      await sleep(place.world, 95_000)
      expect(left()).toEqual(['/unused', '/long'])
      await sleep(place.world, 70_000)
      expect(await keysUnder(place.store, '/althing/tree/containers/')).toEqual([
        '/althing/tree/containers/01/unused',
      ])
    }))

  test('pzxid tells of the end of a session at once, and still after its history is gone', () =>
    inSimulator(async (place) => {
      const { world, store, node } = place
      const { lease } = await store.grantLease({ ttlMs: 5_000 })
      place.caller = { ...place.caller, session: lease }
      await place.write(create('/p'))
      await place.write(create('/p/e', 1))
      const { revision } = await store.revokeLease(lease)
      expect(place.read('exists', '/p').body?.stat).toMatchObject({ pzxid: revision, cversion: 2 })
      await sleep(world, 1_500)
      await store.compact(node.host.model.revision)
      place.znodes.close()
      place.znodes = new Znodes({ world, node, own: store })
      expect(place.read('exists', '/p').body?.stat.pzxid).toBe(revision)
      expect((await place.tree.exists('/p'))?.pzxid).toBe(revision)
    }))
})

describe('access', () => {
  test.each([
    [
      { scheme: 'ip', id: '2001:db8::/32' },
      { scheme: 'ip', id: '2001:db8::7' },
      { scheme: 'ip', id: '2001:db9::7' },
    ],
    [
      { scheme: 'ip', id: '10.1.2.3/16' },
      { scheme: 'ip', id: '10.1.9.9' },
      { scheme: 'ip', id: '10.2.2.3' },
    ],
    [
      { scheme: 'x509', id: 'CN=ann' },
      { scheme: 'x509', id: 'CN=ann' },
      { scheme: 'digest', id: 'CN=ann' },
    ],
  ])('the entry %j admits %j, and not %j', (entry, admitted, other) => {
    const acl = storedAcl([{ perms: 1, ...entry }], [])
    expect([admits(acl, 1, [admitted]), admits(acl, 2, [admitted]), admits(acl, 1, [other])]).toEqual([
      true,
      false,
      false,
    ])
  })

  test('rights on keys hold where an ACL is open, and a refusal tells nothing of other nodes', async () => {
    await using bed = await EndpointFixture.open({ endpoints: ['zookeeper'], hasAccessControl: true })
    const world = createNodeWorld({ dataFolder: bed.folder })
    const tree = new Tree({ world, store: bed.store })
    for (const path of ['/app', '/app/config', '/other']) await tree.create(path, some)
    const grants = ['nodes/01/app', 'children/01/app', 'nodes/02/app/', 'children/02/app/'].map((place) => ({
      rights: ['read' as const, 'write' as const],
      ...prefixRange(`/althing/tree/${place}`),
    }))
    await bed.addUser('ann', 'a long password', [...grants, { rights: ['lease'], ...prefixRange('/none') }])
    const client = await ZooKeeperClient.open({
      world,
      address: bed.address('zookeeper'),
      digest: 'ann:a long password',
    })
    const error = async ({ op, body }: Request) => (await client.call(op, body as never)).error
    const get = (path: string): Request => ({ op: 'getData', body: { path, watch: false } })
    try {
      for (const request of [get('/app/config'), set('/app/config'), create('/app/n-', 3)])
        expect(await error(request)).toBe(ok)
      expect(await error(get('/app/missing'))).toBe(noNode)
      const list: Request = { op: 'getChildren', body: { path: '/app/config', watch: false } }
      for (const request of [
        get('/other'),
        get('/missing'),
        set('/other'),
        set('/missing'),
        create('/other'),
        list,
      ])
        expect(await error(request), JSON.stringify(request)).toBe(noAuth)
    } finally {
      await client.close()
    }
  })
})
