import type { Clock } from '../../../core/contracts/world.ts'
import type { MemberStep } from '../../../testing/invariants/cluster-view.ts'
import { checkRealTimeOrder } from '../../../testing/invariants/real-time-order.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { Ambushes } from './ambushes.ts'
import { ClientProcess, type ClientProgram } from './client-process.ts'
import { expectServing } from './healing.ts'
import { judgeHistories } from './judge.ts'
import { observedStore, recordedCalls } from './observed-store.ts'
import { type Judgement, keepLooking } from '../../../testing/store-simulation/run-report.ts'
import type { StoreRun } from './simulate-store.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

// A black-box simulation of the store: it checks only the clients' calls and answers, and nothing inside the nodes.
const checkEveryMs = 250

/** A client that only reads. No refused write redirects it, so it stays with a deposed leader while that answers. */
const runReader: ClientProgram = async (context) => {
  const { name, random, configuration } = context
  const calls = recordedCalls(context, name, observedStore(context, name))
  while (!context.isStopping()) {
    await attempt(context, () => calls.get(`k${random.integer(1, configuration.keys)}`))
    await think(context, configuration.thinkMsMean)
  }
}

/** Of the checks that run beside the nodes, only this one concerns an answer that a client got. */
export function isSeenByClients({ invariant }: InvariantViolation): boolean {
  return invariant === 'expected-failures'
}

/** Finishes a run whose random faults have begun. `watchers` see every step of group 1. */
export async function playByClients(
  run: StoreRun,
  watchers: ((step: MemberStep) => void)[],
  clock: Pick<Clock, 'monotonicMs'>,
): Promise<Judgement> {
  const { simulation, cluster, observations, faulty, clientOptions } = run
  const { electionTimeoutMs, seconds } = clientOptions.configuration
  for (const name of ['reads1', 'reads2']) run.clients.push(new ClientProcess(clientOptions, name, runReader))
  // With disks of different speeds, a write that is acknowledged too early stays in danger for longer.
  const random = simulation.random('disks')
  for (const { disk } of cluster.processes) disk.conditions.slowness = random.pick([1, 10, 100])
  const ambushes = new Ambushes(cluster, faulty.injector, electionTimeoutMs)
  watchers.push((step) => ambushes.stepped(step))
  keepLooking(simulation, checkEveryMs, () => {
    const violation = checkRealTimeOrder(observations.answers)
    if (violation !== undefined) simulation.fail(violation.message, violation)
  })
  await simulation.runUntil(seconds * 1_000)
  ambushes.end()
  await expectServing(run)
  const violation = checkRealTimeOrder(observations.answers)
  return violation === undefined ? judgeHistories(observations, clock) : { violation }
}
