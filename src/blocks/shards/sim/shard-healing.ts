import { pause } from '../../../core/contracts/waiting.ts'
import { checkEventualConsistency } from '../../../testing/checkers/consistency/eventual.ts'
import { mustComeIn, mustHold } from '../../../testing/store-simulation/within.ts'
import { judgementOf } from './judge-shards.ts'
import { rangeOf, registers } from './keys.ts'
import type { ShardUser } from './shard-user.ts'
import type { ShardRun } from './simulate-shards.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

/** Of virtual time, for each step after the end of all faults. A node that went dark is noticed after the 25 s of silence that a watch bears. */
export const healingLimitMs = 90_000

/** Tries again until `isSo`. */
export async function until({ world }: ShardUser, isSo: () => Promise<boolean>): Promise<void> {
  while (!(await isSo())) await pause(world, 250)
}

/** Transfers and moves end, no lock of a dead client stays, leases take their keys with them, and the watch has told everything. */
export async function mustSettle(run: ShardRun): Promise<void> {
  const { bed, ledger, follower } = run
  const { name } = bed.configuration.settings
  const mustCome = mustComeIn(bed.simulation)
  const settler = run.administer('settler', async (user, admin) => {
    const stopSplits = () => admin.configure(name, { splitCallsPerSecond: 0 }).then(() => true)
    await until(user, async () => (await attempt(user, stopSplits, ['conflict'])) === true)
    await until(user, async () => {
      const status = await attempt(user, () => admin.describe(name))
      // A move to a node that has lost its disk waits for an operator.
      const isMoving = bed.isWhole && status?.shards.some((shard) => shard.isMoving) === true
      return status?.transfers.length === 0 && !isMoving
    })
  })
  await mustCome('transfers-end', 'all transfers and moves have ended', healingLimitMs, () => settler.isDone)
  run.counts['handovers'] = bed.map.handovers
  if (!run.isOrdered) return
  const steps = [
    ['locks-end', 'all accounts can be read', (user: ShardUser) => ledger.audit(user)],
    [
      'lease-ends',
      'the keys of all leases are gone',
      async (user: ShardUser) => (await attempt(user, () => user.store.range(rangeOf('l'))))?.count === 0,
    ],
    [
      'watch-delivery',
      'the watch has delivered every change',
      async (user: ShardUser) => {
        const reply = await attempt(user, () => user.store.range({ key: 'a', end: 'z' }))
        return reply !== undefined && follower.holds(reply.kvs)
      },
    ],
  ] as const
  for (const [invariant, what, isSo] of steps) {
    const looker = bed.spawn(invariant, (user) => until(user, () => isSo(user)))
    await mustCome(invariant, what, healingLimitMs, () => looker.isDone)
  }
}

/** A client of each node reads every register from its nearest copy, again and again, until all agree on the last write. */
export async function mustConverge({ bed, registers: history }: ShardRun, round: string): Promise<void> {
  const { simulation } = bed
  const endMs = simulation.nowMs + healingLimitMs
  const readAll = async (user: ShardUser): Promise<void> => {
    for (const key of registers) await until(user, () => history.get(user, user.name, key, 'eventual'))
  }
  for (let turn = 1; ; turn++) {
    const settledAt = simulation.nowMs + 1
    await simulation.runUntil(settledAt)
    const readers = bed.nodes.map(({ id, address }) =>
      bed.spawn(`reader${id}-${round}${turn}`, readAll, [address]),
    )
    await mustComeIn(simulation)('makes-progress', 'every key can be read', healingLimitMs, () =>
      readers.every(({ isDone }) => isDone),
    )
    const { violation } = judgementOf(
      checkEventualConsistency(history.calls.all, { settledAt, ...history.writeOrder }),
    )
    if (violation === undefined || simulation.nowMs > endMs) return mustHold(simulation, violation)
    await simulation.runUntil(simulation.nowMs + 1_000 * turn)
  }
}
