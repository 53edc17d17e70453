// Hands partitions over to other hosts. An actor whose method is still running stays behind as a "straggler".
import type { Activation } from '../activation/activation.ts'
import type { Silo } from '../hosting/silo.ts'
import { freePartitions } from './owner-keys.ts'
import type { Partition } from './partition.ts'
import { keepStragglers } from './stragglers.ts'

/** A handover waits this long for running methods, before it leaves their actors behind. */
export const briefMs = 20

/** Frees those of the partitions that can move now, and returns their stragglers. `announce` runs first. */
export async function handOver(
  silo: Silo,
  wanted: readonly Partition[],
  announce: (() => Promise<unknown>) | undefined,
): Promise<Activation[]> {
  if (announce !== undefined) await silo.insist(announce)
  const ready = wanted.filter(({ phase, store }) => phase !== 'recovering' && !store.isStalled)
  const { partitions, stragglers } = await drain(silo, ready.slice(0, silo.limits.txnOperationsMax))
  // Writes to a store that has stalled need not be awaited: the next owner fences them before it reads.
  const isStored = ({ unstoredCount, store }: Partition): boolean =>
    unstoredCount === 0 || (store.isStalled && silo.homes.unfencedCount === 0)
  await silo.until(() => partitions.every(isStored))
  await silo.deliveries.crashGuard.clear(partitions)
  if (silo.signal.aborted || partitions.length === 0) return []
  silo.partitions.apply(partitions, 'release')
  await silo.catalog.deactivateAll(partitions)
  await freePartitions(silo, partitions)
  silo.partitions.updateMask()
  return stragglers
}

/** Closes partitions, and returns those that can move: only their stragglers will write anything more. */
async function drain(silo: Silo, wanted: readonly Partition[]) {
  silo.partitions.apply(wanted, 'drain')
  const methods = () =>
    [...silo.attempts.running].filter(
      ({ actor: { partition }, turn }) =>
        turn !== undefined && wanted.includes(partition) && !partition.isOpen,
    )
  await silo.until(() => methods().length === 0, briefMs)
  const stragglers = [...new Set(methods().map(({ actor }) => actor))]
  if (stragglers.length === 0 || (await keepStragglers(silo, stragglers)))
    return { partitions: wanted, stragglers }
  const busy = methods().map(({ actor }) => actor.partition)
  silo.partitions.apply(busy, 'resume')
  return { partitions: wanted.filter((each) => !busy.includes(each)), stragglers: [] }
}
