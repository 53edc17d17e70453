import { withAnySignal } from '../../../core/base/any-signal.ts'
import { holdRole } from '../../../core/block/role.ts'
import { every } from '../../../core/contracts/every.ts'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import type { ConsoleHost } from '../../../server/http/http-plugin.ts'
import { AlertWatch } from './alert-watch.ts'

const key = '/althing/alerts/evaluator'
const ttlMs = 30_000
/** Stand-ins for the node ids that `AlertWatch` compares to find out whether it leads. */
const nobody = 0
const thisConsole = 1
const anotherConsole = 2

/** Elects one of a store's consoles to evaluate the rules. If the store is unreachable, each notifies the webhook. */
export async function startConsoleAlerts(host: ConsoleHost): Promise<{ close(): Promise<void> } | undefined> {
  const { store, world, name, samples, alertsEveryMs: everyMs = 10_000 } = host
  if (samples === undefined) return undefined
  let evaluator = anotherConsole
  let isReachable = true
  const watch = new AlertWatch({
    store,
    world,
    clusterId: name,
    secrets: () => host.opened.parts.secrets(),
    node: thisConsole,
    leader: () => (isReachable ? evaluator : nobody),
    outage: { rule: 'AlthingProblem', labels: { check: 'store' }, summary: `${name} is unreachable` },
    everyMs,
    samples,
  })
  const probe = every(world.timers, everyMs, async () => {
    isReachable = await store.range({ key, countOnly: true }).then(
      () => true,
      () => false,
    )
  })
  const closing = new AbortController()
  const keeper = new LeaseKeeper(store, world)
  const role = { store, world, keeper, key, ttlMs, what: 'the role of evaluating alert rules' }
  const holding = holdRole(role, closing.signal, async ({ lost }) => {
    evaluator = thisConsole
    await withAnySignal([closing.signal, lost], untilFired)
    evaluator = anotherConsole
  })
  return {
    close: async () => {
      probe.cancel()
      closing.abort()
      await Promise.all([watch.close(), holding])
      await keeper.close()
    },
  }
}
