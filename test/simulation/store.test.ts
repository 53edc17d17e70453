import { describe, expect, test } from 'vitest'
import { syncProtocols } from '../../src/protocols/machine.ts'
import {
  type SeedReport,
  simulateStore,
  type StoreSimulationOptions,
  Sweep,
} from '../../src/programs/testing/store-simulation/index.ts'
import { clusterSizes } from '../../src/testing/store-simulation/configuration.ts'
import { type FaultClass, faultClasses } from '../../src/testing/world/fault-classes.ts'
import { covering, effort } from '../levels/level.ts'

/** The checkers' time limits count CPU time, so that a busy machine does not change a verdict. */
const clock = { monotonicMs: () => process.cpuUsage().user / 1_000 }

async function sweep(
  first: number,
  last: number,
  faults: readonly FaultClass[],
  more: Omit<StoreSimulationOptions, 'seed' | 'faults'> = {},
  all = new Sweep(),
): Promise<Sweep> {
  for (let seed = first; seed <= last; seed++)
    all.add(await simulateStore({ seed, faults, ...more }, { clock }))
  return all
}

/** Members, groups, backups and users at once, and much of each. */
const busy = {
  membersMsMean: 400,
  groupsMsMean: 600,
  backupMsMean: 1_500,
  leaseDriftMax: 0.04,
  keyClients: 2,
  snapshotEntries: 20,
  keepEntries: 0,
  compactRate: 0.05,
  keepRevisions: 40,
  replicaCheckMs: 3_000,
} as const

/** Few members, and many moves: copies of groups leave members and come back. */
const moving = { membersMsMean: 300, groupsMsMean: 600, snapshotEntries: 20, keepEntries: 0 } as const

/** Three keys outgrow this cache. */
const onDisk = { cacheBytes: 1_024, keys: 6, keepEntries: 0, backupMsMean: 3_000 } as const

function problems({ failed, unknown }: ReturnType<Sweep['summary']>): string[] {
  return [
    ...failed.map(({ seed, violation }) => `seed ${seed}: ${violation?.message}\n${violation?.explanation}`),
    ...unknown.map((seed) => `seed ${seed}: a history could not be judged within its bounds`),
  ]
}

describe('the store in the simulator', () => {
  test('keeps what it promises under all faults, and serves again when they heal', async () => {
    const all = await sweep(1, effort(2, 6), faultClasses)
    await sweep(1, 1, ['crash', 'bit-flip', 'slow-disk', 'delay'], { seconds: 10, shape: busy }, all)
    expect(problems(all.summary())).toEqual([])
    expect(all.summary().calls).toBeGreaterThan(100)
  })

  test('keeps it over enough seeds to meet every fault and reach every rare path', {
    tags: 'long',
  }, async () => {
    const all = await sweep(1, 24, faultClasses)
    await sweep(1, 6, ['crash', 'bit-flip', 'slow-disk', 'delay'], { seconds: 20, shape: busy }, all)
    await sweep(1, 2, ['disk-full', 'disk-stall', 'break'], { seconds: 15, shape: busy }, all)
    await sweep(1, 6, ['disk-stall'], { seconds: 15 }, all)
    await sweep(1, 3, ['delay'], { seconds: 30, shape: { membersMsMean: 1_000, groupsMsMean: 0 } }, all)
    await sweep(1, 4, ['crash', 'delay', 'restart'], { nodes: 3, seconds: 30, shape: moving }, all)
    await sweep(1, 1, ['delay', 'restart'], { shape: { hasAccess: true, hasQuota: true } }, all)
    const summary = all.summary()
    expect(problems(summary)).toEqual([])
    // What did not happen has shown nothing.
    for (const name of faultClasses) expect(summary.faults[name] ?? 0, name).toBeGreaterThan(0)
    for (const [name, count] of Object.entries(summary.reached)) expect(count, name).toBeGreaterThan(0)
  })

  test.each(covering(['raft', 'paxos', 'zab'] as const, (each) => each === 'raft'))(
    'keeps it while the leader lingers, on %s',
    async (clusterProtocol) => {
      const options = { clusterProtocol, seconds: 6, shape: { lingerMs: 20 } }
      expect(problems((await sweep(1, effort(1, 20), faultClasses, options)).summary())).toEqual([])
    },
  )

  test('keeps it with the keys on disk', async () => {
    const summary = (await sweep(1, effort(2, 60), faultClasses, { seconds: 8, shape: onDisk })).summary()
    expect(problems(summary)).toEqual([])
    for (const name of ['restarts', 'snapshotsInstalled'])
      expect(summary.reached[name], name).toBeGreaterThan(0)
  })

  test('keeps it with the keys on disk, on every protocol and while members change', {
    tags: 'long',
  }, async () => {
    const all = await sweep(1, 10, faultClasses, { seconds: 10, shape: { ...busy, ...onDisk } })
    for (const clusterProtocol of ['paxos', 'zab'] as const)
      await sweep(1, 8, faultClasses, { clusterProtocol, seconds: 8, shape: onDisk }, all)
    for (const protocol of syncProtocols)
      await sweep(1, 5, faultClasses, { protocol, seconds: 8, shape: onDisk }, all)
    expect(problems(all.summary())).toEqual([])
  })

  test.each(syncProtocols)('keeps it in a group on %s', async (protocol) => {
    const seeds = effort(1, 5)
    const summary = (await sweep(1, seeds, faultClasses, { protocol, seconds: 10 })).summary()
    expect(problems(summary)).toEqual([])
    for (const name of ['groupCalls', 'epochs', 'leftSync', 'joinedSync'])
      expect(summary.reached[name], name).toBeGreaterThan(seeds)
  })

  test.each(['paxos', 'zab', 'pbft'] as const)('keeps it in a cluster on %s', async (clusterProtocol) => {
    const shape = { snapshotEntries: 20, keepEntries: 0, backupMsMean: 3_000 }
    const [nodes] = clusterSizes(clusterProtocol)
    // Few seeds of PBFT install a snapshot.
    const [first, last] = clusterProtocol === 'pbft' ? [effort(3, 1), 4] : [1, effort(2, 3)]
    const summary = (
      await sweep(first, last, faultClasses, { clusterProtocol, nodes, seconds: 8, shape })
    ).summary()
    expect(problems(summary)).toEqual([])
    for (const name of ['restarts', 'snapshotsInstalled', 'restores'])
      expect(summary.reached[name], name).toBeGreaterThan(0)
  })

  test.each(covering([3, 5] as const, (nodes) => nodes === 3))(
    'needs no fault to be checked: %i nodes at rest',
    async (nodes) => {
      const summary = (await sweep(1, effort(1, 6), [], { nodes })).summary()
      expect(problems(summary)).toEqual([])
      expect(Object.values(summary.faults).filter((count) => count > 0)).toEqual([])
      expect(summary.calls).toBeGreaterThan(100)
    },
  )

  test('takes the same course twice from the same seed, and another from another', async () => {
    const run = (seed: number): Promise<SeedReport> =>
      simulateStore({ seed, faults: faultClasses, seconds: effort(2, undefined) }, { clock })
    const hashes = new Set<string>()
    const seeds = effort([3, 14], [3, 14, 15, 92])
    for (const seed of seeds) {
      const first = await run(seed)
      const second = await run(seed)
      expect(second).toEqual(first)
      hashes.add(first.logHash)
    }
    expect(hashes.size).toBe(seeds.length)
  })
})

describe('what the simulator has found once', () => {
  test('records that only the cache had after a failed sync do not leave a hole in the log', async () => {
    const faults = ['sync-error', 'lost-write', 'torn-write', 'crash'] as const
    expect(problems((await sweep(1, effort(3, 15), faults)).summary())).toEqual([])
  })

  test('the first command of a client is applied once when its answer is lost', async () => {
    expect(
      problems(
        (await sweep(1, effort(3, 15), ['duplicate', 'one-way', 'partition', 'block-loop'])).summary(),
      ),
    ).toEqual([])
  })
})

test('clients see nothing wrong, though faults strike whenever leadership changes', async () => {
  const summary = (await sweep(1, 8, faultClasses, { judge: 'clients' })).summary()
  expect(problems(summary)).toEqual([])
  expect(summary.faults['restart']).toBeGreaterThan(20)
  expect(summary.entries).toBeGreaterThan(200)
})
