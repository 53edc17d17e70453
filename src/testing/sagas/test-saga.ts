import { Althing } from '../../blocks/althing.ts'
import { openLocalStore } from '../../blocks/open-stores.ts'
import { TransactionService } from '../../blocks/transactions/transaction-service.ts'
import { createDeferred } from '../../core/base/deferred.ts'
import type { Duration } from '../../core/base/duration.ts'
import { errorText } from '../../core/base/error-text.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { keepingAlive } from '../../core/contracts/waiting.ts'
import { withFakeableTime } from '../../world/fakeable-time.ts'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { type Crash, inTest, SkippingJobs } from './skipping-jobs.ts'

/** The context that {@link testSaga} passes to a test. */
export interface SagaTest {
  /** An Althing instance on an empty in-memory store. Only its sagas use the fake clock. */
  readonly althing: Althing
  /**
   * Advances the fake clock, and resolves once the sagas have done all work that became due. Awaiting a
   * saga's result also advances it.
   */
  sleep(this: void, duration: Duration): Promise<void>
  /** Returns the fake clock's time, in Unix milliseconds. */
  now(this: void): number
}

/** Options for {@link testSaga}. */
export interface SagaTestOptions {
  /** Runs the test twice more for each commit of the worker: with a crash just before it, and just after it. Default false. */
  readonly crashes?: boolean
  /** Keeps each `Date` a `Date`, like the same option of `open`. Default false. */
  readonly keepDates?: boolean
}

/**
 * Runs a saga test with a fake clock, so that waits take no real time. The test may run repeatedly, and must
 * create its own state each time.
 */
export async function testSaga(
  test: (context: SagaTest) => unknown,
  options: SagaTestOptions = {},
): Promise<void> {
  if (typeof test !== 'function') throw invalidArgument('test', test, 'an async function')
  assertKnownOptions(options, ['crashes', 'keepDates'])
  const { crashes = false, keepDates = false } = options
  if (typeof crashes !== 'boolean') throw invalidArgument('crashes', crashes, 'true or false')
  if (typeof keepDates !== 'boolean') throw invalidArgument('keepDates', keepDates, 'true or false')
  const commits = await runOnce(test, keepDates)
  if (!crashes) return
  for (let commit = 1; commit <= commits; commit++)
    for (const when of ['before', 'after'] as const) await runOnce(test, keepDates, { commit, when })
}

/** Resolves with the number of commits. */
async function runOnce(
  test: (context: SagaTest) => unknown,
  keepDates: boolean,
  crash?: Crash,
): Promise<number> {
  // The runs with a crash would only repeat the lines of the first.
  const logger = crash === undefined ? new NodeLogger('error') : { log: () => {} }
  const real = withFakeableTime({ ...createNodeWorld({ dataFolder: '.', logger }), keepDates }, true)
  const ended = createDeferred<void>()
  real.clock.runDuring?.(ended.promise)
  const jobs = new SkippingJobs(await openLocalStore({ world: real }), real, crash)
  const { store, world } = jobs
  const althing = new Althing(store, world, { accept: ['durable'] })
  const transactions = new TransactionService({ store, world, accept: ['durable'] }, jobs)
  Object.defineProperty(althing, 'transactions', { value: transactions })
  const sleep = async (duration: Duration): Promise<void> =>
    await keepingAlive(real, jobs.sleep(durationArgument('duration', duration)))
  try {
    await inTest.run(true, () => test({ althing, sleep, now: () => world.clock.wallMs() }))
    return jobs.commits
  } catch (cause) {
    if (crash === undefined || jobs.crashedAt === undefined) throw cause
    const place = `${crash.when} commit ${crash.commit} (${jobs.crashedAt})`
    throw new AlthingError('failed', `with a crash ${place}: ${errorText(cause)}`, { cause })
  } finally {
    await transactions.close()
    await althing.close()
    ended.resolve()
  }
}
