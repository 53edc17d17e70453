import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { covering } from '../../../test/levels/level.ts'
import { exitCodeOf, formatGaps } from '../command/store/format-backup.ts'
import { keepNewest, keptFileIn, nameIfIncomplete } from '../command/store/kept-backups.ts'
import { trialRestore } from '../command/store/trial-restore.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { safetyFindings } from '../diagnosis/safety-findings.ts'
import { type ConsensusProtocol, consensusProtocols } from '../../protocols/consensus.ts'
import { openNodeStorage } from '../../cluster/storage/node-storage.ts'
import { simulatedKeys } from '../../testing/store-simulation/simulated-keys.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import {
  eventually,
  get,
  GrowingCluster,
  put,
  sleep,
} from '../../cluster/node/growing-cluster.test-support.ts'
import { decodeJoinToken } from '../../cluster/members/join-token.ts'
import { NodeClient } from '../../cluster/client/node-client.ts'
import { readBackup } from './backup-reader.ts'
import { reportBackup } from '../../server/backup/report-backup.ts'
import { planRestore, restoreNode } from './restore-backup.ts'
import { takeBackup } from './take-backup.ts'
import { verifyBackup } from './verify-backup.ts'
import { openShardedStore } from '../../blocks/open-sharded-store.ts'
import { openClusterNode } from '../../blocks/open-node.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'
import type { TakeBackupOptions } from '../../server/backup/backup-types.ts'

type Backup = Awaited<ReturnType<typeof backUp>>

async function backUp(cluster: GrowingCluster, world: World, options: Partial<TakeBackupOptions> = {}) {
  const nodeOf = async (group: number) => {
    const holder = cluster.running.find(({ copies }) => copies.has(group))
    return holder && (await NodeClient.open(world, holder.address))
  }
  const groups = [{ group: 1, node: (await nodeOf(1)) as NodeClient }]
  const parts: Uint8Array[] = []
  for await (const some of takeBackup({ groups, all: true, takenAtMs: 0, nodeOf, ...options }))
    parts.push(...some)
  const file = Buffer.concat(parts)
  async function* bytes() {
    yield file
  }
  return { ...(await verifyBackup(bytes(), 'file')), file, readAgain: () => readBackup(bytes(), 'file') }
}

/** One member for each start. `undefined`: an empty folder. */
function restore(
  { simulation }: GrowingCluster,
  starts: readonly ((Backup & { bumpRevision?: number }) | undefined)[],
  protocol: ConsensusProtocol = 'raft',
) {
  const members = starts.map((_, i) => ({ id: i + 1, address: `new${i + 1}:7400` }))
  const keys = simulatedKeys(protocol, starts.length)
  const nodes = new Map<number, ClusterNode>()
  const folders = members.map(({ id }) => `node-${id}`)
  const processes = members.map(({ id }) =>
    simulation.process(`new${id}`, async (world) => {
      const backup = starts[id - 1]
      const directory = folders[id - 1] as string
      const storage = await openNodeStorage(world, directory, {
        identity: { clusterId: 'new', nodeId: id },
      })
      const plan = backup && planRestore(backup, { members, protocol, bumpRevision: backup.bumpRevision })
      if (plan !== undefined && storage.created) await restoreNode(storage, id, plan, backup?.readAgain)
      await storage.close()
      nodes.set(
        id,
        await openClusterNode({
          world,
          id,
          directory,
          members,
          clusterId: 'new',
          protocol,
          keys: keys.get(id),
        }),
      )
    }),
  )
  return { nodes, processes, folders }
}

/** A serializable read by a client that reaches only this member. */
async function balanceAt(world: World, id: number): Promise<string> {
  const address = `new${id}:7400`
  const { network } = world
  const connect: typeof network.connect = (to, options) =>
    network.connect(to === address ? to : 'none:1', options)
  const store = openClusterStore(
    { ...world, network: { ...network, connect } },
    { endpoints: [address], timeoutMs: 1_000 },
  )
  try {
    const { kvs } = await store.range({ key: 'balance' }, { consistency: 'serializable' })
    return Buffer.from(kvs[0]?.value ?? []).toString()
  } catch (error) {
    expect(['unavailable', 'timeout']).toContain(asAlthingError(error).code)
    return 'refused'
  } finally {
    await store.close()
  }
}

function withBackups(
  body: (old: GrowingCluster, world: World, early: Backup, late: Backup) => Promise<void>,
) {
  const old = new GrowingCluster(1, 1)
  return old.client(async (world) => {
    await put(old.store(world), 'balance', '100')
    const early = await backUp(old, world)
    await put(old.store(world), 'balance', '20')
    await body(old, world, early, await backUp(old, world))
  })
}

function scratch(): string {
  const folder = mkdtempSync(join(tmpdir(), 'althing-disasters-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

test.each([
  ...covering(consensusProtocols, (each) => each === 'raft').map(
    (protocol) => ['another file', protocol] as const,
  ),
  ['other flags', 'raft'] as const,
  ['an empty folder', 'raft'] as const,
])('a node that starts from other state serves nothing: %s, %s', (kind, protocol) =>
  withBackups(async (old, world, early, late) => {
    const odd = {
      'another file': early,
      'other flags': { ...late, bumpRevision: 5 },
      'an empty folder': undefined,
    }
    const { nodes } = restore(old, [late, late, late, odd[kind]], protocol)
    await sleep(world, 5_000)
    expect(await Promise.all([1, 2, 3, 4].map((id) => balanceAt(world, id)))).toEqual([
      '20',
      '20',
      '20',
      'refused',
    ])
    expect(nodes.get(4)?.status().problem).toMatch(/began with the backup of .* but node 4 with/)
  }),
)

test('a restored node serves once a quorum has agreed, and later without one', () =>
  withBackups(async (old, world, _, late) => {
    const [first, second] = restore(old, [late, late]).processes
    second?.crash()
    await sleep(world, 2_000)
    expect(await balanceAt(world, 1)).toBe('refused')
    second?.start()
    await sleep(world, 5_000)
    second?.crash()
    first?.restart()
    await sleep(world, 1_000)
    expect(await balanceAt(world, 1)).toBe('20')
  }))

test('a member that joins a restored cluster does not lead a node with other state', () =>
  withBackups(async (old, world, early, late) => {
    const { nodes } = restore(old, [late, late, early])
    await sleep(world, 5_000)
    const client = await NodeClient.open(world, 'new1:7400')
    const { token } = (await client.operate('member.add')) as { token: string }
    const { id, members, secret } = decodeJoinToken(token)
    const place = { id, members: [...members, { id, address: 'new4:7400' }], join: { secret } }
    old.simulation.process('new4', async (own) => {
      nodes.set(id, await openClusterNode({ ...place, world: own, clusterId: 'new' }))
    })
    await eventually(
      world,
      'it votes',
      () => nodes.get(id)?.host.group.configuration.voters.includes(id) === true,
    )
    await sleep(world, 1_000)
    nodes.get(nodes.get(1)?.host.group.leader ?? 0)?.host.group.transferLeadership(id)
    await sleep(world, 3_000)
    expect(nodes.get(id)?.host.group.role).toBe('leader')
    expect([await balanceAt(world, 3), await balanceAt(world, 4)]).toEqual(['refused', '20'])
  }))

test.each(consensusProtocols)(
  'a survivor that restarted without a quorum saves its whole log: %s',
  async (protocol) => {
    const size = protocol === 'pbft' ? 4 : 3
    const keys = simulatedKeys(protocol, size)
    const old = new GrowingCluster(1, size, (id) => ({ protocol, keys: keys.get(id) }))
    await old.client(async (world) => {
      const at = { topic: 'events', partition: 0 }
      const shards = { name: 'carts', count: 1, replicas: size }
      const storesAt = async (address: string) => [
        ...[undefined, 'orders'].map((group) => openClusterStore(world, { endpoints: [address], group })),
        await openShardedStore(world, { endpoints: [address], shards }),
      ]
      await sleep(world, 2_000)
      await old.operate(world, 'group.create', { name: 'orders', replicas: size, protocol: 'chain' })
      for (const store of await storesAt('node1:7400')) await put(store, 'key', 'paid')
      const log = await old.store(world).openLog()
      await log.create({ name: at.topic, partitions: 1 })
      await log.append(at, { records: [{ value: Buffer.from('paid') }] })
      await sleep(world, 500)
      for (const { id } of old.running) old.processOf(id).crash()
      old.processOf(1).start()
      await sleep(world, 2_000)
      restore(old, [await backUp(old, world, { serializable: true })])
      await sleep(world, 2_000)
      const stores = await storesAt('new1:7400')
      for (const store of stores) expect(await get(store, 'key')).toBe('paid')
      expect((await (await stores[0]?.openLog?.())?.read(at, { offset: 0 }))?.records).toHaveLength(1)
    })
  },
)

test('a survivor that restarted lets the operator save its log, and nobody else', async () => {
  const cluster = new GrowingCluster(1, 3)
  await cluster.client(async (world) => {
    const token = String((await cluster.operate(world, 'access.enable'))['token'])
    await sleep(world, 500)
    for (const { id } of cluster.running) cluster.processOf(id).crash()
    cluster.processOf(1).start()
    const begin = async (credentials = {}) =>
      await (await NodeClient.open(world, 'node1:7400', { credentials })).operate('backup.begin', {
        serializable: true,
      })
    await sleep(world, 500)
    await expect(begin()).rejects.toThrow('still reading its users')
    await sleep(world, 2_000)
    await expect(begin()).rejects.toThrow()
    await expect(begin({ token })).resolves.toMatchObject({ group: 1 })
  })
})

async function backupsAroundAnOutage() {
  const cluster = new GrowingCluster(1, 3)
  const backups: Backup[] = []
  await cluster.client(async (world) => {
    backups.push(await backUp(cluster, world))
    const { id } = await cluster.operate(world, 'group.create', { name: 'orders', replicas: 1 })
    await put(cluster.store(world, 'orders'), '/althing/topics/clicks/groups/g/offsets/0', 'no JSON')
    backups.push(await backUp(cluster, world), await backUp(cluster, world, { all: false }))
    cluster.processOf(cluster.running.find(({ copies }) => copies.has(Number(id)))?.id ?? 0).crash()
    await sleep(world, 4_000)
    backups.push(await backUp(cluster, world))
  })
  const [empty, whole, plain, incomplete] = backups as [Backup, Backup, Backup, Backup]
  return { cluster, empty, whole, plain, incomplete }
}

test('a backup names what it lacks, and so does the doctor', async () => {
  const { cluster, whole, plain, incomplete } = await backupsAroundAnOutage()
  expect(
    [whole, plain, incomplete].map(({ manifest }) => [exitCodeOf(manifest), formatGaps(manifest)]),
  ).toEqual([
    [0, expect.stringMatching(/^Not stored in this cluster.*topic clicks/)],
    [0, expect.stringMatching(/^Not in this kind of backup: group orders/)],
    [3, expect.stringMatching(/^INCOMPLETE.*group orders/)],
  ])
  await cluster.client(async (world) => {
    const leader = cluster.leader as ClusterNode
    const findingAfter = async ({ manifest, groups }: Backup) => {
      await reportBackup(await NodeClient.open(world, leader.address), { manifest, groups, bytes: 1 })
      const members = [{ id: leader.id, address: leader.address, status: leader.status() }]
      return safetyFindings({ members, nowMs: 0 }).find(({ check }) => check === 'backup')
    }
    const message = expect.stringContaining('lacks group orders')
    expect(await findingAfter(incomplete)).toMatchObject({ severity: 'warning', message })
    expect(leader.status().operations?.lastBackup).toBeUndefined()
    for (const each of [plain, plain])
      expect(await findingAfter(each)).toMatchObject({ severity: 'warning', message })
    expect(await findingAfter(whole)).toMatchObject({ severity: 'ok' })
    for (const each of [plain, plain])
      expect(await findingAfter(each)).toMatchObject({ severity: 'ok', message })
  })
})

test('rotation keeps the last backup that holds a part, and the folder stays bounded', async () => {
  const { empty, whole, plain, incomplete } = await backupsAroundAnOutage()
  const daysLeftOf = async (count: number, ...backups: Backup[]) => {
    const folder = scratch()
    const names: string[] = []
    for (const [day, { file, manifest }] of backups.entries()) {
      const path = keptFileIn(folder, Date.UTC(2026, 0, day + 1))
      writeFileSync(path, file)
      const named = await nameIfIncomplete(path, manifest)
      names.push(basename(named))
      await keepNewest(named, count)
    }
    return readdirSync(folder)
      .sort()
      .map((name) => names.indexOf(name))
  }
  expect(await daysLeftOf(2, whole, whole, incomplete, incomplete, incomplete)).toEqual([0, 1, 4])
  expect(await daysLeftOf(1, whole, plain, plain)).toEqual([0, 2])
  expect(await daysLeftOf(1, whole, empty, empty)).toEqual([0, 2])
  expect(await daysLeftOf(1, empty, plain, plain)).toEqual([2])
})

test('a trial restore reads every store, and finds a record that its block cannot read', async () => {
  const { whole } = await backupsAroundAnOutage()
  expect(await trialRestore(whole, scratch(), whole.readAgain)).toMatchObject([
    { store: 'default', problems: [] },
    { store: 'orders', problems: [expect.stringContaining('clicks')] },
  ])
})

test('after a restore, keys with a TTL expire and fencing tokens keep growing', () =>
  withBackups(async (old, world) => {
    const before = old.store(world)
    const { lease } = await before.grantLease({ ttlMs: 20_000 })
    await before.txn({ then: [{ op: 'put', key: 'ttl', value: Buffer.from('x'), lease }] })
    const backup = await backUp(old, world)
    // A lock's token is the revision that creates its key.
    const token = async (store: typeof before, key: string) =>
      (await store.txn({ then: [{ op: 'put', key, value: Buffer.from('') }] })).revision
    let lost = 0
    for (let i = 0; i < 50; i++) lost = await token(before, `lock/${i}`)
    restore(old, [backup, backup, backup])
    await sleep(world, 5_000)
    const after = openClusterStore(world, { endpoints: ['new1:7400'] })
    expect(await token(after, 'lock/new')).toBeGreaterThan(lost)
    expect(await get(after, 'ttl')).toBe('x')
    await sleep(world, 25_000)
    expect(await get(after, 'ttl')).toBeUndefined()
    await after.close()
  }))

// Until they have formed a cluster, members that are restored again look like members that lost their disks.
test.each([
  ['stops members that have not yet formed a cluster', 0, 'refused'],
  ['cannot stop or change a running cluster', 5_000, '20'],
])('a survivor of an earlier restore under the same id %s', (_title, awayMs, balance) =>
  withBackups(async (old, world, _, late) => {
    const { nodes, processes, folders } = restore(old, [late, late, late])
    await sleep(world, 5_000)
    const store = openClusterStore(world, { endpoints: ['new1:7400'] })
    await put(store, 'balance', '7')
    await store.close()
    await sleep(world, 1_000)
    for (const each of processes) each.crash()
    folders.fill('again', 0, 2)
    for (const each of processes.slice(0, 2)) each.start()
    await sleep(world, awayMs)
    processes[2]?.start()
    await sleep(world, 10_000)
    expect(await Promise.all([1, 2].map((id) => balanceAt(world, id)))).toEqual([balance, balance])
    if (awayMs === 0) return
    expect(nodes.get(3)?.status().problem).toMatch(/two separate restores/)
    for (const each of processes) each.restart()
    await sleep(world, 5_000)
    const after = openClusterStore(world, { endpoints: ['new1:7400'] })
    await put(after, 'other', 'x')
    expect(await get(after, 'balance')).toBe('20')
    await after.close()
  }),
)
