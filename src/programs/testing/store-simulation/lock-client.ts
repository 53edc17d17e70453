import { bytesFromText } from '../../../core/base/bytes.ts'
import type { TxnRequest } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { fencedTxn } from '../../../core/block/fencing.ts'
import { LockService } from '../../../blocks/locks/lock.ts'
import type { Lock } from '../../../blocks/locks/lock-types.ts'
import type { ClientContext, ClientProgram } from './client-process.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'
import { guardedKey } from '../../../testing/invariants/lock-exclusive.ts'

/** Short enough that a dead holder's lock passes on within the run. */
export const lockTtlMs = 1_500

/** A client that takes locks and writes under them. Sometimes it goes on writing after it has lost one. */
export const runLockClient: ClientProgram = async (context) => {
  const service = new LockService({ store: context.store, world: context.world })
  while (!context.isStopping()) {
    await holdOnce(context, service)
    await think(context, context.configuration.thinkMsMean)
  }
  await service.close()
}

async function holdOnce(context: ClientContext, service: LockService): Promise<void> {
  const { random, configuration, observations } = context
  const name = `lock${random.integer(1, configuration.locks)}`
  const waitTimeout = random.pick([1_000, 4_000])
  const lock = await attempt(context, () => service.acquire(name, { ttl: lockTtlMs, waitTimeout }), [
    'lost',
    'lease-not-found',
  ])
  if (lock === undefined) return
  observations.locks.acquired(context.nowMs(), context.name, lock)
  const endAt = context.nowMs() + random.exponential(3_000)
  let writes = 0
  while (context.nowMs() < endAt && lock.isHeld && !context.isStopping()) {
    const txn = guardedPut(context, lock, `${++writes}`)
    await attempt(context, () => lock.txn(txn), ['lost', 'stale-token'])
    await pause(context.world, random.exponential(300))
  }
  // Writes like a process that does not know of its loss, so only the store's fencing can refuse it.
  const writeLate = () => fencedTxn(context.store, lock.fence, guardedPut(context, lock, 'late'))
  if (random.chance(0.3)) await attempt(context, writeLate, ['stale-token'])
  observations.locks.look(context.nowMs())
  await attempt(context, () => lock.release(), ['lost', 'stale-token'])
}

/** Puts the key that the lock guards. The value begins with the fencing token, which `checkFencedWrites` reads. */
function guardedPut({ name }: ClientContext, lock: Lock, label: string): TxnRequest {
  const value = bytesFromText(`${lock.token}:${name}-${label}`)
  return { then: [{ op: 'put', key: guardedKey(lock.name), value }] }
}
