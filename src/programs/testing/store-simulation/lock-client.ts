import { bytesFromText } from '../../../core/base/bytes.ts'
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
    await write(context, lock, ++writes)
    await pause(context.world, random.exponential(300))
  }
  if (random.chance(0.3)) await writeLate(context, lock)
  observations.locks.look(context.nowMs())
  await attempt(context, () => lock.release(), ['lost', 'stale-token'])
}

async function write(context: ClientContext, lock: Lock, number: number): Promise<void> {
  const value = bytesFromText(`${lock.token}:${context.name}-${number}`)
  const then = [{ op: 'put' as const, key: guardedKey(lock.name), value }]
  await attempt(context, () => lock.txn({ then }), ['lost', 'stale-token'])
}

/** Writes like a process that does not know of its loss, so only the store's fencing can refuse it. */
async function writeLate(context: ClientContext, lock: Lock): Promise<void> {
  const value = bytesFromText(`${lock.token}:${context.name}-late`)
  const then = [{ op: 'put' as const, key: guardedKey(lock.name), value }]
  await attempt(context, () => fencedTxn(context.store, lock.fence, { then }), ['stale-token'])
}
