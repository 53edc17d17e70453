// Decides what a failed attempt stores, and whether a retry follows, by BullMQ's rules.
import { errorText } from '../../core/base/error-text.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Failure } from './storage/job-moves.ts'
import { UnrecoverableError } from './errors.ts'
import type { Job } from './job.ts'
import { backoffOf } from './job-options.ts'

/** Returns the delay before the next attempt in milliseconds, or -1 to stop retrying. */
export type BackoffStrategy = (
  attemptsMade: number,
  type?: string,
  error?: Error,
  job?: Job,
) => number | Promise<number>

const noRetry = -1
const maxTextChars = 8_000
const maxTracesChars = 64_000
const maxDelayMs = 100 * 365 * 86_400_000

export async function failureOf(
  world: World,
  job: Job,
  error: Error,
  strategy?: BackoffStrategy,
): Promise<Failure> {
  const isRejected = error instanceof UnrecoverableError || error.name === 'UnrecoverableError'
  let message = String(error.message as string | undefined).slice(0, maxTextChars)
  let delayMs = noRetry
  try {
    if (!isRejected && job.attemptsMade + 1 < (job.opts.attempts ?? 0))
      delayMs = Math.min((await backoffMs(world, job, error, strategy)) || 0, maxDelayMs)
  } catch (strategyError) {
    const text = 'the custom backoff strategy threw; the job fails without a retry'
    logUserError(world, 'error', text, strategyError, { queue: job.queueName, job: job.id })
    message += `; ${errorText(strategyError)}`
  }
  const stack = world.isSimulated === true ? undefined : error.stack?.slice(0, maxTextChars)
  const stacktrace = job.stacktrace.concat(stack ?? [])
  const maxTraces = Math.max(0, job.opts.stackTraceLimit ?? Infinity)
  while (stacktrace.length > maxTraces || stacktrace.join('').length > maxTracesChars) stacktrace.shift()
  return { failure: { reason: isRejected ? 'rejected' : 'failed', message, stack }, stacktrace, delayMs }
}

async function backoffMs({ random }: World, job: Job, error: Error, strategy?: BackoffStrategy) {
  const { type = 'fixed', delay = 0, jitter = 0 } = backoffOf(job.opts) ?? {}
  if (type === 'fixed' || type === 'exponential')
    return Math.round(delay * (type === 'fixed' ? 1 : 2 ** job.attemptsMade) * (1 - jitter * random.float()))
  if (strategy === undefined)
    throw invalidArgument('backoff.type', type, 'fixed, exponential, or known to settings.backoffStrategy')
  return await strategy(job.attemptsMade + 1, type, error, job)
}
