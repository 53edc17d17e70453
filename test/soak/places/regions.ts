// Three regions, simulated or as processes on this machine.
import { type Althing, open } from 'althing'
import type { World } from '../../../src/core/contracts/world.ts'
import { LinkDelays } from '../../../src/cluster/serving/link-delays.ts'
import { Simulation } from '../../../src/testing/world/simulation.ts'
import { pause } from '../../processes/support/eventually.ts'
import { NodeCluster, world } from '../../processes/support/node-cluster.ts'
import { openClusterNode } from '../../../src/blocks/open-node.ts'

export const regions = ['eu', 'uk', 'asia'] as const
export type Region = (typeof regions)[number]
const delays = 'eu:uk=10ms,300ms'

export interface Regions {
  /** A client in that region. `query` follows the addresses in its URL. */
  open(region: Region, query?: string): Promise<Althing>
  nowMs(): number
  pause(ms: number): Promise<void>
  /** Its nodes are cut off from the others, but not from their clients. The result heals that. */
  cutOff(region: Region): Promise<() => Promise<void>>
  /** Its nodes are gone for good, in the same moment. */
  lose(region: Region): Promise<void>
}

const regionOf = (id: number): Region => regions[(id - 1) % regions.length] as Region

/** Here the network itself is slow: the nodes know nothing of delays. */
export async function inSimulatedRegions<T>(
  seed: number,
  nodes: number,
  body: (regions: Regions) => Promise<T>,
): Promise<T> {
  const simulation = new Simulation({ seed })
  const ids = Array.from({ length: nodes }, (_, i) => i + 1)
  const members = ids.map((id) => ({ id, address: `node${id}:7400` }))
  for (const id of ids)
    simulation.process(`node${id}`, async (own) => {
      await openClusterNode({ world: own, id, members, clusterId: 'regions', region: regionOf(id) })
    })
  const nodesIn = (region: Region): string[] =>
    ids.filter((id) => regionOf(id) === region).map((id) => `node${id}`)
  const isIn = (region: Region) => (host: string) => host === region || nodesIn(region).includes(host)
  const roundTrips = new LinkDelays('delays', delays)
  const worlds = new Map<Region, World>()
  for (const from of regions) {
    for (const to of regions) {
      const minDelayMs = roundTrips.roundTripMs(from, to) / 2
      simulation.network.impair({ from: isIn(from), to: isIn(to), conditions: { delayMsMin: minDelayMs } })
    }
    simulation.process(from, (own) => {
      worlds.set(from, own)
      // It lives while it has a timer.
      own.timers.after(2 ** 30, () => {})
    })
  }
  const url = `althing://${members.map(({ address }) => address).join(',')}`
  let isOver = false
  await simulation.runUntil(3_000)
  const result = body({
    open: (region, query = '') => open(url + query, { world: worlds.get(region), region, timeout: '10s' }),
    nowMs: () => simulation.nowMs,
    pause: (ms) => new Promise((resolve) => simulation.after(ms, resolve)),
    cutOff: async (region) => {
      const heal = simulation.network.partition(
        nodesIn(region),
        regions.filter((other) => other !== region).flatMap(nodesIn),
      )
      return async () => heal()
    },
    lose: async (region) => {
      for (const host of nodesIn(region)) simulation.network.isolate(host)
    },
  })
  const end = (): boolean => (isOver = true)
  result.then(end, end)
  await simulation.runUntil(() => isOver)
  return result
}

/** The nodes delay their links themselves, as `althing up --delays` has them do. */
export async function inDelayedProcesses<T>(
  nodes: number,
  body: (regions: Regions) => Promise<T>,
): Promise<T> {
  const cluster = await NodeCluster.create(nodes)
  const membersIn = (region: Region) => cluster.members.filter(({ id }) => regionOf(id) === region)
  for (const member of cluster.members)
    member.start({ args: ['--region', regionOf(member.id), '--delays', delays] })
  try {
    await cluster.ready()
    return await body({
      open: (region, query = '') => open(cluster.url + query, { world, region, timeout: '10s' }),
      nowMs: () => performance.now(),
      pause,
      cutOff: async (region) => {
        const inside = membersIn(region)
        for (const member of inside)
          await member.cutOffFrom(cluster.members.filter((other) => !inside.includes(other)))
        return async () => {
          for (const member of inside) await member.cutOffFrom([])
        }
      },
      lose: async (region) => void (await Promise.all(membersIn(region).map((member) => member.kill()))),
    })
  } finally {
    await cluster.stop()
  }
}
