/** Three endpoints plan on their own copies, which faults keep behind, beside a program with `althing.tree`. */
import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { anonymous } from '../../cluster/access/principal.ts'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { TxnReply, WatchEvent } from '../../core/contracts/store.ts'
import { retry } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { overriding, sleep } from '../../core/block/test-bed.test-support.ts'
import { nodeKey, parentOf } from '../../blocks/tree/tree-path.ts'
import { Tree } from '../../blocks/tree/tree.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import type { EndpointStore } from '../endpoints/endpoint-host.ts'
import { errorNumbers, type StepResult } from './records.ts'
import { openAcl } from './znodes-acl.ts'
import { changesOf, znodeKeys } from './znodes-changes.ts'
import type { WriteRequest, ZnodeCaller } from './znodes-types.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { Znodes } from './znodes.ts'
import { openClusterNode } from '../../blocks/open-node.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'

const members = [1, 2, 3].map((id) => ({ id, address: `n${id}:7400` }))
const endpoints = members.map(({ address }) => address)
const flags = { persistent: 0, ephemeral: 1, sequential: 2, ephemeralSequential: 3, container: 4 }

interface Endpoint {
  readonly id: number
  readonly world: World
  readonly znodes: Znodes
  readonly store: EndpointStore
}

/** What clients were told, on whichever node. */
class Told {
  readonly numbered: string[] = []
  readonly locked: string[] = []
  readonly wrong: string[] = []
  counted = 0
  refused = 0
  isOver = false
}

class Cluster {
  readonly simulation: Simulation
  readonly nodes = new Map<number, ClusterNode>()
  readonly endpoints = new Map<number, Endpoint>()
  spoiled = 0
  commits = 0

  constructor(
    seed: number,
    clients: number,
    client: (endpoint: Endpoint) => Promise<void>,
    refusesWide = false,
  ) {
    this.simulation = new Simulation({ seed })
    for (const { id, address } of members)
      this.simulation.process(`n${id}`, async (world) => {
        const node = await openClusterNode({
          world,
          id,
          members,
          clusterId: 'test',
          keepRevisions: 1_000_000,
        })
        const own = openClusterStore(world, { endpoints: [address, ...endpoints], timeoutMs: 2_000 })
        const counted = (reply: TxnReply): TxnReply => {
          this[reply.succeeded ? 'commits' : 'spoiled']++
          return reply
        }
        const spies: Partial<EndpointStore> = {
          txn: (request) => own.txn(request).then(counted),
          wideTxn: (request, numberings) =>
            refusesWide
              ? Promise.reject(refusal('incompatible-peer', 'node 3 was never seen'))
              : own.wideTxn(request, numberings).then(counted),
        }
        const store = overriding(own, spies) as EndpointStore
        const endpoint = { id, world, store, znodes: new Znodes({ world, node, own }, { sweepMs: 300 }) }
        this.nodes.set(id, node)
        this.endpoints.set(id, endpoint)
        await Promise.all(Array.from({ length: clients }, () => client(endpoint)))
      })
  }

  history(): readonly (readonly WatchEvent[])[] {
    const { model } = (this.nodes.get(1) as ClusterNode).host
    return model.eventsBetween(znodeKeys, 1, model.revision).map(({ events }) => events)
  }
}

function callerAt({ store }: Endpoint, session = 0): ZnodeCaller {
  return { principal: anonymous, store, identities: [], session }
}

function create(path: string, mode = flags.persistent, data = ''): Extract<WriteRequest, { op: 'create' }> {
  return { op: 'create', body: { path, data: bytesFromText(data), acl: openAcl, flags: mode } }
}

function remove(path: string): Extract<WriteRequest, { op: 'delete' }> {
  return { op: 'delete', body: { path, version: -1 } }
}

/** Every failure of the cluster is part of the game. */
async function untilOver(world: World, told: Told, round: () => Promise<void>): Promise<void> {
  while (!told.isOver) {
    await round().catch((error: unknown) => {
      if (!isAlthingError(error)) throw error
    })
    await sleep(world, world.random.integer(20, 200))
  }
}

async function queue(endpoint: Endpoint, caller: ZnodeCaller, told: Told): Promise<void> {
  const write = (request: WriteRequest) => endpoint.znodes.write(caller, request)
  const mine = create('/queue/n-', flags.ephemeralSequential)
  const plain = create(`/queue/plain-${endpoint.world.random.integer(0, 1e9)}`, flags.ephemeral)
  for (const { body } of await Promise.all([mine, plain, mine].map(write))) {
    const { path } = (body ?? {}) as { path?: string }
    if (path?.includes('/n-') === true) told.numbered.push(path)
    if (path !== undefined && endpoint.world.random.float() < 0.7) await write(remove(path))
  }
}

async function count({ znodes }: Endpoint, caller: ZnodeCaller, told: Told): Promise<void> {
  const { body } = znodes.read(caller, 'getData', '/count')
  if (body?.data === undefined || body.data === null) return
  const data = bytesFromText(String(Number(textFromBytes(body.data)) + 1))
  const { error } = await znodes.write(caller, {
    op: 'setData',
    body: { path: '/count', data, version: body.stat.version },
  })
  if (error === errorNumbers.ok) told.counted++
}

/**
 * A pipeline on a node that every endpoint changes. The last request succeeds whatever came before, so its version tells whether the refusal before it was
 * right at the moment of the commit.
 */
async function pipeline({ znodes, world }: Endpoint, caller: ZnodeCaller, told: Told): Promise<void> {
  const seen = znodes.read(caller, 'exists', '/hot').body?.stat.version ?? 0
  const guess = seen + world.random.integer(0, 1)
  const set = (version: number) => ({ op: 'setData', body: { path: '/hot', data: null, version } }) as const
  const mine = create('/queue/n-', flags.ephemeralSequential)
  const pair: WriteRequest = { op: 'multi', body: [mine, mine] }
  const answers = await znodes.writeRun(caller, [pair, { op: 'multi', body: [mine, set(guess)] }, set(-1)])
  const steps = answers.slice(0, 2).flatMap(({ body }) => (body ?? []) as readonly StepResult[])
  for (const step of steps) if (step.op === 'create') told.numbered.push(step.body.path)
  const after = (answers[2]?.body as { stat: { version: number } } | undefined)?.stat.version
  if (after === undefined || steps.at(-1)?.op !== 'error') return
  told.refused++
  if (after === guess + 1) told.wrong.push(`version ${guess} of /hot was refused, but it had that`)
}

/** Parents come and go while children are created below them. */
async function race({ znodes, world }: Endpoint, caller: ZnodeCaller): Promise<void> {
  const parent = `/race-${world.random.integer(0, 1)}`
  const child = `${parent}/${world.random.integer(0, 1)}`
  const requests: WriteRequest[] = [
    create(parent, parent === '/race-0' ? flags.container : flags.persistent),
    create(child),
    remove(child),
    remove(child),
    remove(parent),
    { op: 'multi', body: [remove(parent), create(parent)] },
  ]
  for (let step = 0; step < 4; step++)
    await znodes.write(caller, requests[world.random.integer(0, requests.length - 1)] as WriteRequest)
}

/** A node that was locked on one endpoint is locked on all: it is neither missing nor open. */
async function lock({ znodes, world }: Endpoint, caller: ZnodeCaller, told: Told): Promise<void> {
  const known = told.locked.at(-1)
  if (known !== undefined) {
    const { error } = await znodes.write(caller, {
      op: 'setData',
      body: { path: known, data: null, version: -1 },
    })
    if (error !== errorNumbers.noAuth) told.wrong.push(`${known} is locked, but setData answered ${error}`)
  }
  const path = `/locked-${world.random.integer(0, 1e9)}`
  await znodes.write(caller, create(path))
  await sleep(world, 100)
  const acl = [{ perms: 1, scheme: 'world', id: 'anyone' }]
  const { error } = await znodes.write(caller, { op: 'setACL', body: { path, acl, version: 0 } })
  if (error === errorNumbers.ok) told.locked.push(path)
}

function endpointClient(endpoint: Endpoint, told: Told): Promise<void> {
  const works = [queue, count, race, race, lock, pipeline, pipeline]
  return untilOver(endpoint.world, told, async () => {
    const { lease } = await endpoint.store.grantLease({ ttlMs: 1_500 })
    const caller = callerAt(endpoint, lease)
    for (const request of [create('/queue'), create('/hot'), create('/count', flags.persistent, '0')])
      if (endpoint.znodes.read(caller, 'exists', request.body.path).body === undefined)
        await endpoint.znodes.write(caller, request)
    for (let step = 0; step < 5; step++) {
      await works[endpoint.world.random.integer(0, works.length - 1)]?.(endpoint, caller, told)
      await sleep(endpoint.world, endpoint.world.random.integer(0, 150))
    }
  })
}

async function strike(simulation: Simulation, untilMs: number): Promise<void> {
  const random = simulation.random('faults')
  for (let atMs = 2_000; atMs < untilMs; atMs += 1_000) {
    await simulation.runUntil(atMs)
    const process = simulation.processes[random.integer(0, 2)]
    const others = members.map(({ id }) => `n${id}`).filter((name) => name !== process?.name)
    const lengthMs = random.integer(100, 900)
    const fault = random.integer(0, 4)
    if (fault === 0) process?.restart('kill')
    else if (fault === 1) process?.blockLoop(lengthMs)
    else
      simulation.after(lengthMs, simulation.network.partition([process?.name ?? ''], others.slice(fault % 2)))
  }
}

/** Goes through every revision. Returns how many children of each node came and went, and when last. */
function checkHistory(history: readonly (readonly WatchEvent[])[], wrong: string[]) {
  const alive = new Set(['/'])
  const queue = { cversion: 0, pzxid: 0, number: -1, created: new Set<string>() }
  for (const events of history) {
    for (const { type, path } of changesOf(events)) {
      if (type === 'created' && !alive.has(parentOf(path))) wrong.push(`${path} was created without a parent`)
      if (type === 'deleted' && [...alive].some((each) => each.startsWith(`${path}/`)))
        wrong.push(`${path} was deleted with children`)
      if (type === 'created') alive.add(path)
      if (type === 'deleted') alive.delete(path)
      if (parentOf(path) !== '/queue') continue
      queue.cversion++
      queue.pzxid = events[0]?.type === 'put' ? events[0].kv.modRevision : (events[0]?.modRevision ?? 0)
      if (type !== 'created' || !path.includes('/n-')) continue
      if (Number(path.slice(-10)) <= queue.number) wrong.push(`${path} came after number ${queue.number}`)
      queue.created.add(path)
      queue.number = Number(path.slice(-10))
    }
    for (const event of events) {
      if (event.type !== 'put' || event.kv.key !== nodeKey('/count')) continue
      const value = Number(textFromBytes(event.kv.value.subarray(1)))
      if (value !== event.kv.version - 1) wrong.push(`write ${event.kv.version - 1} of /count is ${value}`)
    }
  }
  return queue
}

test.each(effort([1], [1, 2]))(
  'no number twice, no orphan, no ephemeral node past its session, no lost update, no stale refusal (seed %i)',
  async (seed) => {
    const told = new Told()
    const cluster = new Cluster(seed, 3, (endpoint) => endpointClient(endpoint, told))
    const { simulation } = cluster
    simulation.process('program', async (world) => {
      const tree = new Tree({ world, store: openClusterStore(world, { endpoints }) })
      await untilOver(world, told, async () => {
        const path = await tree.create('/queue/n-', undefined, { sequential: true })
        told.numbered.push(path)
        await tree.delete(path)
      })
    })
    const faultsMs = effort(6_000, 12_000)
    await strike(simulation, faultsMs)
    await simulation.runUntil(faultsMs + 1_500)
    told.isOver = true
    await simulation.runUntil(faultsMs + 10_000)

    const { cversion, pzxid, created } = checkHistory(cluster.history(), told.wrong)
    expect(told.wrong).toEqual([])
    expect(told.numbered.filter((path) => !created.has(path))).toEqual([])
    expect(new Set(told.numbered).size).toBe(told.numbered.length)
    expect(
      Math.min(told.numbered.length, told.counted, told.locked.length, told.refused, cluster.spoiled),
    ).toBeGreaterThan(10)
    for (const endpoint of cluster.endpoints.values()) {
      const stat = (path: string) => endpoint.znodes.read(callerAt(endpoint), 'exists', path).body?.stat
      const left = endpoint.znodes.read(callerAt(endpoint), 'getChildren', '/queue').body?.children
      expect(stat('/queue')).toMatchObject({ cversion, pzxid })
      expect(stat('/count')?.version).toBeGreaterThanOrEqual(told.counted)
      expect(
        left?.filter((name) => name.startsWith('plain') || stat(`/queue/${name}`)?.ephemeralOwner !== 0n),
      ).toEqual([])
    }
  },
)

test('an endpoint that is cut off gives no refusal from its old copy', async () => {
  const answers: number[] = []
  const cluster: Cluster = new Cluster(1, 1, async (endpoint) => {
    await sleep(endpoint.world, 3_000)
    const { isLeaderReady } = (cluster.nodes.get(endpoint.id) as ClusterNode).host.group
    if (isLeaderReady) {
      const behind = `n${(endpoint.id % 3) + 1}`
      cluster.simulation.after(400, cluster.simulation.network.isolate(behind))
      await endpoint.znodes.write(callerAt(endpoint), create('/new'))
      return
    }
    await sleep(endpoint.world, 200)
    const request = { op: 'setData', body: { path: '/new', data: null, version: -1 } } as const
    // It may say that it cannot decide, as often as it likes.
    const retrying = { timeoutMs: 30_000, backoff: { minMs: 50, maxMs: 500 }, mayRepeat: isAlthingError }
    answers.push(
      (await retry(endpoint.world, () => endpoint.znodes.write(callerAt(endpoint), request), retrying)).error,
    )
  })
  await cluster.simulation.runUntil(() => answers.length === 2)
  expect(answers).toEqual([errorNumbers.ok, errorNumbers.ok])
})

test('an endpoint that is cut off lets nobody in by an old ACL', async () => {
  const answers: number[] = []
  const cluster: Cluster = new Cluster(1, 1, async (endpoint) => {
    const write = (request: WriteRequest) => endpoint.znodes.write(callerAt(endpoint), request)
    await sleep(endpoint.world, 3_000)
    await Promise.all([write(create('/shut')), sleep(endpoint.world, 1_000)])
    if ((cluster.nodes.get(endpoint.id) as ClusterNode).host.group.isLeaderReady) {
      cluster.simulation.after(400, cluster.simulation.network.isolate(`n${(endpoint.id % 3) + 1}`))
      const acl = [{ perms: 1, scheme: 'world', id: 'anyone' }]
      await write({ op: 'setACL', body: { path: '/shut', acl, version: 0 } })
      return
    }
    await sleep(endpoint.world, 200)
    answers.push((await write({ op: 'setData', body: { path: '/shut', data: null, version: -1 } })).error)
  })
  await cluster.simulation.runUntil(() => answers.length === 2)
  expect(answers).toEqual([errorNumbers.noAuth, errorNumbers.noAuth])
})

test('an endpoint that is cut off refuses nothing in a pipeline for an old version', async () => {
  const answers: number[] = []
  const cluster: Cluster = new Cluster(1, 1, async (endpoint) => {
    const write = (request: WriteRequest) => endpoint.znodes.write(callerAt(endpoint), request)
    await sleep(endpoint.world, 3_000)
    await Promise.all([write(create(`/v${endpoint.id}`)), sleep(endpoint.world, 1_000)])
    const set = (id: number, version: number) =>
      ({ op: 'setData', body: { path: `/v${id}`, data: null, version } }) as const
    if ((cluster.nodes.get(endpoint.id) as ClusterNode).host.group.isLeaderReady) {
      cluster.simulation.after(400, cluster.simulation.network.isolate(`n${(endpoint.id % 3) + 1}`))
      await Promise.all(members.map(({ id }) => write(set(id, 0))))
      return
    }
    await sleep(endpoint.world, 200)
    for (const run = [create(`/first${endpoint.id}`), set(endpoint.id, 1)]; run.length > 0;) {
      const done = await endpoint.znodes.writeRun(callerAt(endpoint), run)
      run.splice(0, done.length)
      answers.push(...done.map(({ error }) => error))
    }
  })
  await cluster.simulation.runUntil(() => answers.length === 4)
  expect(answers).toEqual(Array(4).fill(errorNumbers.ok))
})

test.each([
  ['with numbers', flags.sequential],
  ['without', flags.persistent],
])(
  'three endpoints create below one parent %s: each gets its share, and no plan is spoiled',
  async (_, mode) => {
    const made = new Map(members.map(({ id }) => [id, 0]))
    const total = (): number => [...made.values()].reduce((sum, each) => sum + each)
    const cluster = new Cluster(1, 10, async (endpoint) => {
      await sleep(endpoint.world, 3_000)
      await endpoint.znodes.write(callerAt(endpoint), create('/q'))
      for (;;) {
        const name = `/q/${endpoint.world.random.integer(0, 1e9)}-`
        const { error } = await endpoint.znodes.write(callerAt(endpoint), create(name, mode))
        expect(error).toBe(errorNumbers.ok)
        made.set(endpoint.id, (made.get(endpoint.id) ?? 0) + 1)
      }
    })
    await cluster.simulation.runUntil(() => total() >= 300)
    const { spoiled } = cluster
    await cluster.simulation.runUntil(() => total() >= 900)
    expect(Math.min(...made.values())).toBeGreaterThan(180)
    expect(cluster.spoiled - spoiled).toBe(0)
  },
)

test('a pipeline of multis, refusals and sequential creates is one commit', async () => {
  let errors: readonly number[] = []
  const cluster: Cluster = new Cluster(1, 1, async (endpoint) => {
    if (endpoint.id !== 1) return
    await sleep(endpoint.world, 3_000)
    await endpoint.znodes.write(callerAt(endpoint), create('/q'))
    const three = (i: number): WriteRequest[] => [
      { op: 'multi', body: [create(`/q/a${i}`), create('/q/n-', flags.sequential)] },
      create('/q'),
      remove(`/q/a${i}`),
    ]
    const run = Array.from({ length: 100 }, (_, i) => three(i)).flat()
    errors = (await endpoint.znodes.writeRun(callerAt(endpoint), run)).map(({ error }) => error)
  })
  await cluster.simulation.runUntil(() => errors.length > 0)
  expect(errors).toEqual(Array.from({ length: 100 }, () => [0, errorNumbers.nodeExists, 0]).flat())
  expect([cluster.commits, cluster.spoiled]).toEqual([2, 0])
})

test('endpoints write plain transactions while the leader refuses wide ones', async () => {
  const paths: unknown[] = []
  const refusals: unknown[] = []
  const client = async (endpoint: Endpoint): Promise<void> => {
    await sleep(endpoint.world, 3_000)
    const write = async (request: WriteRequest) =>
      (await endpoint.znodes.write(callerAt(endpoint), request)).body
    const large = Array.from({ length: 100 }, (_, i) => create(`/m${i}`))
    refusals.push(((await write({ op: 'multi', body: large })) as readonly StepResult[])[0]?.body)
    for (let i = 0; i < 5; i++) paths.push(await write(create(`/n${endpoint.id}-`, flags.sequential)))
  }
  const cluster = new Cluster(1, 1, client, true)
  await cluster.simulation.runUntil(() => paths.length === 15)
  expect(new Set(paths.map((each) => (each as { path: string }).path.slice(-10))).size).toBe(15)
  expect(refusals).toEqual(Array(3).fill({ error: errorNumbers.badArguments }))
})
