import { pause } from '../../../core/contracts/waiting.ts'
import { checkEventualConsistency } from '../../../testing/checkers/consistency/eventual.ts'
import { mustComeIn, mustHold } from '../../../testing/store-simulation/within.ts'
import { judgementOf } from './judge-shards.ts'
import { rangeOf, registers } from './keys.ts'
import type { ShardUser } from './shard-user.ts'
import type { ShardRun } from './simulate-shards.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

/** The simulated time allowed for each step after the faults end. A watch needs 25 s to notice a silent node. */
export const healingLimitMs = 90_000

/** Retries until `condition` resolves with true. */
export async function until({ world }: ShardUser, condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await pause(world, 250)
}

/** Checks that transfers and moves end, dead clients' locks and leased keys go away, and the watch catches up. */
export async function mustSettle(run: ShardRun): Promise<void> {
  const { testbed, ledger, follower } = run
  const { name } = testbed.configuration.settings
  const waitFor = mustComeIn(testbed.simulation)
  const settler = run.administer('settler', async (user, admin) => {
    const stopSplits = () => admin.configure(name, { splitCallsPerSecond: 0 }).then(() => true)
    await until(user, async () => (await attempt(user, stopSplits, ['conflict'])) === true)
    await until(user, async () => {
      const status = await attempt(user, () => admin.describe(name))
      // A move to a node that has lost its disk waits for an operator.
      const isMoving = testbed.isWhole && status?.shards.some((shard) => shard.isMoving) === true
      return status?.transfers.length === 0 && !isMoving
    })
  })
  await waitFor('transfers-end', 'all transfers and moves have ended', healingLimitMs, () => settler.isDone)
  run.counts['handovers'] = testbed.map.handovers
  if (!run.isOrdered) return
  const mustSee = (invariant: string, what: string, condition: (user: ShardUser) => Promise<boolean>) => {
    const checker = testbed.spawn(invariant, (user) => until(user, () => condition(user)))
    return waitFor(invariant, what, healingLimitMs, () => checker.isDone)
  }
  await mustSee('locks-end', 'all accounts can be read', (user) => ledger.audit(user))
  await mustSee('lease-ends', 'the keys of all leases are gone', async (user) => {
    const reply = await attempt(user, () => user.store.range(rangeOf('l')))
    return reply?.count === 0
  })
  await mustSee('watch-delivery', 'the watch has delivered every change', async (user) => {
    const reply = await attempt(user, () => user.store.range({ key: 'a', end: 'z' }))
    return reply !== undefined && follower.holds(reply.kvs)
  })
}

/** Checks convergence: a client of each node reads every register locally, until all agree on the last write. */
export async function mustConverge({ testbed, registers: history }: ShardRun, round: string): Promise<void> {
  const { simulation } = testbed
  const endMs = simulation.nowMs + healingLimitMs
  const readAll = async (user: ShardUser): Promise<void> => {
    for (const key of registers) await until(user, () => history.get(user, user.name, key, 'eventual'))
  }
  for (let turn = 1; ; turn++) {
    const settledAt = simulation.nowMs + 1
    await simulation.runUntil(settledAt)
    const readers = testbed.nodes.map(({ id, address }) =>
      testbed.spawn(`reader${id}-${round}${turn}`, readAll, [address]),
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
