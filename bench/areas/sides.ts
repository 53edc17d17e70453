import type { Cluster, Contender } from '../cluster.ts'
import type { BenchOptions } from '../options.ts'

export type Side = 'ours' | 'peer'

type Stoppable = Pick<Cluster, 'description' | 'stop'>

/** The clusters that could be started, and what is to be said about each side. */
export interface Sides<Started = Cluster> {
  readonly clusters: ReadonlyMap<Side, Started>
  readonly descriptions: Readonly<Record<Side, string>>
}

/** Starts both sides, or the one that is asked for. A side that cannot run here is left out and says why. */
export async function startSides<Started extends Stoppable>(
  ours: Contender<Started>,
  peer: Contender<Started>,
  only: Side | undefined,
): Promise<Sides<Started>> {
  const clusters = new Map<Side, Started>()
  const descriptions: Record<Side, string> = { ours: 'not asked for', peer: 'not asked for' }
  for (const [side, contender] of [
    ['ours', ours],
    ['peer', peer],
  ] as const) {
    if (only !== undefined && only !== side) continue
    const reason = contender.unavailable()
    if (reason !== undefined) {
      descriptions[side] = `not available: ${reason}`
      continue
    }
    try {
      const cluster = await contender.start()
      clusters.set(side, cluster)
      descriptions[side] = cluster.description
    } catch (error) {
      await Promise.all([...clusters.values()].map((cluster) => cluster.stop()))
      throw error
    }
  }
  return { clusters, descriptions }
}

export async function stopSides({ clusters }: Sides<Stoppable>): Promise<void> {
  await Promise.all([...clusters.values()].map((cluster) => cluster.stop()))
}

/** The sides of all rounds, in the order of {@link inTurn}. */
export function turnsOf({ rounds, only }: BenchOptions): Side[] {
  const sides = (['ours', 'peer'] as const).filter((side) => side === (only ?? side))
  return Array.from({ length: rounds }, (_, round) => (round % 2 === 0 ? sides : sides.toReversed())).flat()
}

/** Both sides, the other one first in every second round, so that a drift of the machine hits both alike. */
export function inTurn<Started = Cluster>(
  clusters: ReadonlyMap<Side, Started>,
  round: number,
): [Side, Started][] {
  const sides = [...clusters]
  return round % 2 === 0 ? sides : sides.toReversed()
}
