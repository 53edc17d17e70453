import { Althing } from '../../../blocks/althing.ts'
import { openLocalStore } from '../../../blocks/open-stores.ts'
import { TransactionService } from '../../../blocks/transactions/transaction-service.ts'
import type { EraseStream } from '../../../core/block/run-output.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { keepingAlive } from '../../../core/contracts/waiting.ts'
import { withFakeableTime } from '../../../world/fakeable-time.ts'
import { NodeLogger } from '../../../world/logger.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { mistakesOfTest, watchDeterminism } from './determinism-watch.ts'
import { type Crash, inTest, SkippingJobs } from './skipping-jobs.ts'
import { refuseOlderSetting, type RetiredSetting } from '../../../core/contracts/retired-setting.ts'
import { TestClock } from './test-clock.ts'

/** The context that {@link testWorkflow} passes to a test. */
export interface WorkflowTest {
  /** An Althing instance on an empty in-memory store. Every block uses the fake clock. */
  readonly althing: Althing
  /**
   * Advances the fake clock, and resolves once all work that became due is done. Awaiting a
   * workflow's result also advances it.
   */
  sleep(this: void, duration: Duration): Promise<void>
  /** Returns the fake clock's time, in Unix milliseconds. */
  now(this: void): number
}

/** Options for {@link testWorkflow}. */
export interface WorkflowTestOptions extends RetiredSetting {
  /** Runs the test twice more for each commit of the worker: with a crash just before it, and just after it. Default false. */
  readonly crashes?: boolean
  /** Fails the test if a workflow uses a clock, a random number, a timer or I/O outside a step. Default true. */
  readonly checkDeterminism?: boolean
}

/**
 * Runs a workflow test with a fake clock, so that waits take no real time. The test may run repeatedly, and must
 * create its own state each time.
 */
export async function testWorkflow(
  test: (context: WorkflowTest) => unknown,
  options: WorkflowTestOptions = {},
): Promise<void> {
  if (typeof test !== 'function') throw invalidArgument('test', test, 'an async function')
  assertKnownOptions(options, ['crashes', 'compatibility', 'checkDeterminism'])
  const { crashes = false, checkDeterminism = true } = options
  for (const [field, value] of Object.entries({ crashes, checkDeterminism }))
    if (value !== undefined && typeof value !== 'boolean')
      throw invalidArgument(field, value, 'true or false')
  refuseOlderSetting(options.compatibility)
  const mistakes = checkDeterminism ? new Set<string>() : undefined
  const run = (crash?: Crash): Promise<number> =>
    runOnce(test, mistakes, crash).then(
      (commits) => (assertDeterministic(mistakes), commits),
      (cause: unknown) => (assertDeterministic(mistakes, cause), Promise.reject(cause)),
    )
  const endWatch = watchDeterminism()
  try {
    const commits = await run()
    for (let commit = 1; crashes && commit <= commits; commit++)
      for (const when of ['before', 'after'] as const) await run({ commit, when })
  } finally {
    endWatch()
  }
}

/** Also called if the test has failed, since such a mistake is then the likely reason. */
function assertDeterministic(mistakes: ReadonlySet<string> = new Set(), cause?: unknown): void {
  if (mistakes.size === 0) return
  const message = `workflow code must do the same in every replay:\n${[...mistakes].join('\n')}`
  throw new AlthingError('failed', message, { cause })
}

/** Resolves with the number of commits. */
async function runOnce(
  test: (context: WorkflowTest) => unknown,
  mistakes: Set<string> | undefined,
  crash?: Crash,
): Promise<number> {
  // The runs with a crash would only repeat the log lines of the first run.
  const logger = crash === undefined ? new NodeLogger('error') : { log: () => {} }
  const real = withFakeableTime(createNodeWorld({ dataFolder: '.', logger }), false)
  const ended = Promise.withResolvers<void>()
  real.clock.runDuring?.(ended.promise)
  const clock = new TestClock(real)
  const jobs = new SkippingJobs(await openLocalStore({ world: clock.world }), real, clock, crash)
  if (mistakes) jobs.inTask = (task) => mistakesOfTest.run(mistakes, task)
  const { store } = jobs
  const { world } = clock
  void keepingAlive(real, ended.promise)
  const althing = new Althing(store, world, { accept: ['durable'] })
  const eraseStream: EraseStream = (name, call) => althing.bus.live(name).erase(call)
  const parts = { store, world, accept: ['durable'], eraseStream } as const
  const transactions = new TransactionService(parts, jobs)
  Object.defineProperty(althing, 'transactions', { value: transactions })
  const sleep = async (duration: Duration): Promise<void> =>
    await jobs.sleep(durationArgument('duration', duration))
  try {
    await inTest.run(true, () => test({ althing, sleep, now: () => world.clock.wallMs() }))
    return jobs.commits
  } catch (cause) {
    if (crash === undefined || jobs.crashedAt === undefined) throw cause
    const place = `${crash.when} commit ${crash.commit} (${jobs.crashedAt})`
    throw new AlthingError('failed', `with a crash ${place}: ${errorText(cause)}`, { cause })
  } finally {
    await transactions
      .close()
      .then(() => althing.close())
      .finally(() => ended.resolve())
  }
}
