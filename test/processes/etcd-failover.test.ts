// Clients of etcd at the front doors of three node processes, which are restarted and killed under them.
import { spawnSync } from 'node:child_process'
import { NodeClient, openClusterStore } from 'althing/engines'
import { Etcd3 } from 'etcd3'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { prefixRange } from '../../src/core/base/bytes.ts'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { slack } from '../engines/slack.ts'
import { Child, killAllChildren } from './support/child.ts'
import { eventually, Hopeless, pause, within } from './support/eventually.ts'
import { NodeCluster, type Reach, world } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

const hasEtcdctl = spawnSync('etcdctl', ['version']).error === undefined
const password = 'open sesame'
const ttl = 9 * slack
const reach: Reach = { world }

let cluster: NodeCluster
let endpoints: string[]
let client: Etcd3
/** A change, as `KEY@REVISION`. */
const acknowledged: string[] = []
const watched: string[] = []
const losses: unknown[] = []
let renewals = 0
let etcdctl: { readonly watcher: Child; readonly holder: Child; readonly waiter: Child } | undefined
let membersWithoutLeader = ''

function runEtcdctl(...args: readonly string[]): Child {
  const patience = ['--dial-timeout', '60s', '--command-timeout', '60s']
  return Child.program('etcdctl', [
    '--endpoints',
    endpoints.join(','),
    '--user',
    `root:${password}`,
    ...patience,
    ...args,
  ])
}

/** With passwords: a client that has signed in at one node must be known at the next. */
async function startCluster(): Promise<void> {
  const ports = await reservePorts(9)
  cluster = await NodeCluster.create(3, { reach, ports })
  endpoints = ports.slice(6).map((port) => `127.0.0.1:${port}`)
  for (const member of cluster.members) {
    member.servesHttp = false
    member.args = ['--etcd', endpoints[member.id - 1] as string]
    member.start()
  }
  await cluster.ready()
  const operator = await NodeClient.open(world, (await cluster.leader()).address, { timeoutMs: 60_000 })
  await operator.operate('access.user.add', { name: 'root', roles: ['root'], password })
  reach.credentials = { token: ((await operator.operate('access.enable')) as { token: string }).token }
  operator.close()
}

async function startClients(): Promise<void> {
  client = new Etcd3({ hosts: endpoints, auth: { username: 'root', password } })
  const watcher = await client.watch().prefix('w/').create()
  watcher.on('put', ({ key, mod_revision }) => watched.push(`${key.toString()}@${mod_revision}`))
  watcher.on('error', (error) => losses.push(error))
  const lease = client.lease(ttl)
  lease.on('lost', (error) => losses.push(error)).on('keepaliveSucceeded', () => renewals++)
  await lease.put('leased').value('here')
  await client.lock('mine').ttl(ttl).acquire()
  if (!hasEtcdctl) return
  const holder = runEtcdctl('lock', '--ttl', String(ttl), 'job')
  await eventually('etcdctl holds the lock', () => holder.lines.length > 0)
  const waiter = runEtcdctl('lock', '--ttl', String(ttl), 'job')
  await eventually('another waits', async () => (await client.getAll().prefix('job/').count()) === 2)
  etcdctl = { holder, waiter, watcher: runEtcdctl('watch', '--prefix', '--rev', '1', '-w', 'json', 'w/') }
}

async function write(stop: AbortSignal): Promise<void> {
  for (let i = 0; !stop.aborted; i++) {
    const reply = await client
      .put(`w/${i}`)
      .value('')
      .exec()
      .catch(() => undefined)
    if (reply !== undefined) acknowledged.push(`w/${i}@${reply.header.revision}`)
    await pause(5)
  }
}

async function writesGoOn(): Promise<void> {
  const before = acknowledged.length
  await eventually('the writer goes on', () => acknowledged.length > before + 20)
}

async function restartAndKill(): Promise<void> {
  for (const member of cluster.members) {
    await writesGoOn()
    await member.stop()
    member.start()
    await cluster.ready()
  }
  await writesGoOn()
  const leader = await cluster.leader()
  await leader.kill()
  await writesGoOn()
  membersWithoutLeader = await eventually('the members are listed', async () => {
    const { members } = await client.cluster.memberList({})
    return members.flatMap(({ clientURLs }) => clientURLs).join(' ')
  })
}

/** What the store itself has, through our own protocol. Each key was written once, unless its client repeated the write. */
async function changesInStore(): Promise<string[]> {
  const store = openClusterStore(world, { endpoints: cluster.addresses, credentials: reach.credentials })
  try {
    const { kvs } = await store.range(prefixRange('w/'), { timeoutMs: 60_000 })
    const newest = Math.max(...kvs.map(({ modRevision }) => modRevision))
    const changes: string[] = []
    for await (const batch of store.watch({ ...prefixRange('w/'), fromRevision: 1 })) {
      if (batch.kind !== 'events') continue
      for (const event of batch.events)
        if (event.type === 'put') changes.push(`${event.kv.key}@${event.kv.modRevision}`)
      if (batch.revision >= newest) break
    }
    return changes
  } finally {
    await store.close()
  }
}

let changes: string[]

beforeAll(async () => {
  await startCluster()
  await startClients()
  const stop = new AbortController()
  const writing = write(stop.signal)
  await restartAndKill().finally(() => stop.abort())
  await within('the writer ends', writing)
  changes = await changesInStore()
})

afterAll(async () => {
  client?.close()
  await killAllChildren()
  removeScratchFolders()
})

test('etcd3 sees every change once and in order, through a rolling restart and a killed leader', async () => {
  await eventually(
    'the last change arrives',
    () => losses.length > 0 || watched.includes(changes.at(-1) ?? ''),
  )
  expect(watched).toEqual(changes)
  expect(changes).toEqual(expect.arrayContaining(acknowledged))
})

test('etcd3 keeps its lease and its lock', async () => {
  const before = renewals
  await eventually('the lease is renewed again', () => losses.length > 0 || renewals > before)
  expect(losses).toEqual([])
  expect(await eventually('a read', () => client.get('leased').string())).toBe('here')
  expect(await eventually('a read', () => client.get('mine').string())).toBe('')
})

test('the list of members has the door of one that is down', () => {
  expect(membersWithoutLeader).toBe(endpoints.map((endpoint) => `http://${endpoint}`).join(' '))
})

test('etcdctl sees every change too, keeps its lock, and hands it to the one that has waited', async ({
  skip,
}) => {
  if (etcdctl === undefined) return skip('etcdctl is not installed')
  const { watcher, holder, waiter } = etcdctl
  const seen = (): string[] =>
    watcher.events
      .flatMap((reply) => (reply['Events'] ?? []) as { kv: { key: string; mod_revision: number } }[])
      .map(({ kv }) => `${Buffer.from(kv.key, 'base64').toString()}@${kv.mod_revision}`)
  await eventually(
    'the last change arrives',
    () => !watcher.isRunning || seen().includes(changes.at(-1) ?? ''),
  )
  expect(seen(), watcher.errors).toEqual(changes)

  expect([holder.isRunning, waiter.isRunning, waiter.lines], holder.errors + waiter.errors).toEqual([
    true,
    true,
    [],
  ])
  expect(await eventually('a read', () => client.getAll().prefix('job/').keys())).toContain(holder.lines[0])
  holder.signal('SIGINT')
  await eventually('the waiter gets the lock', () => {
    if (!waiter.isRunning) throw new Hopeless(waiter.errors)
    return waiter.lines.length > 0
  })
})
