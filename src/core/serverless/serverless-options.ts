import type { Duration } from '../base/duration.ts'
import { durationArgument } from '../contracts/duration-argument.ts'
import { checkFunction, invalidArgument } from '../contracts/errors.ts'
import { assertKnownOptions, warnOnce } from '../contracts/known-options.ts'
import type { Clock } from '../contracts/world.ts'

/** Asks the platform to call `althing.work()` at this time, in Unix milliseconds. It may be the present. */
export type WakeHook = (atMs: number) => unknown

/** The `serverless` option of `open`. */
export interface ServerlessOptions {
  /**
   * Called after a commit has made work due, and when `work()` leaves some. Have the platform call `work()` at that
   * time, such as with a delayed message to `workRoute`. The call that made the commit waits for it, for at most five
   * seconds. An error is only logged. Default: none, so only your own calls of `work()` find the work.
   */
  readonly wake?: WakeHook | undefined
}

/** The time limit of `althing.work()`. Set one of the two. */
export interface WorkOptions {
  /** The time that the call may take, at least a second. Leave some of the function's time limit for its start. */
  readonly timeout?: Duration | undefined
  /** A date, or Unix milliseconds. With less than a second left, the call only asks for another. */
  readonly deadline?: Date | number | undefined
}

export const minLengthMs = 1_000
const maxLengthMs = 86_400_000

/** The environment variable of each serverless host. Cloud Run freezes too, unless it is billed by instance. */
const hosts = {
  VERCEL: 'Vercel',
  AWS_LAMBDA_FUNCTION_NAME: 'AWS Lambda',
  K_SERVICE: 'Cloud Run',
  FUNCTIONS_WORKER_RUNTIME: 'Azure Functions',
}

/** Checks the `serverless` option, and returns `undefined` if it is off. Throws `invalid-argument`. */
export function serverlessOf(given: boolean | ServerlessOptions | undefined): ServerlessOptions | undefined {
  if (given === undefined || typeof given === 'boolean') return given === true ? {} : undefined
  if (typeof given !== 'object' || given === null)
    throw invalidArgument('serverless', given, 'true, false or { wake }')
  assertKnownOptions(given, ['wake'])
  if (given.wake !== undefined) checkFunction('serverless.wake', given.wake)
  return given
}

/** Warns a client without the `serverless` option that its host may freeze it. */
export function warnOfServerlessHost(): void {
  const [variable, host] = Object.entries(hosts).find(([name]) => process.env[name]) ?? []
  if (host === undefined) return
  const text =
    `this process seems to run on ${host} (${variable} is set), which may freeze it after each response. Any jobs and ` +
    'workflows that it has taken would then stall. Pass serverless: true to open(), and call althing.work(). If the ' +
    'process is never frozen, pass serverless: false'
  warnOnce('ALTHING_SERVERLESS', 'host', text)
}

/** Returns the time that a call of `work()` has. Throws `invalid-argument`. */
export function workLengthMs(clock: Clock, options: WorkOptions): number {
  assertKnownOptions(options, ['timeout', 'deadline'])
  const { timeout, deadline } = options ?? {}
  if ((timeout === undefined) === (deadline === undefined))
    throw invalidArgument('options', options, 'either { timeout } or { deadline }')
  if (timeout !== undefined) {
    const lengthMs = durationArgument('timeout', timeout)
    if (lengthMs >= minLengthMs && lengthMs <= maxLengthMs) return lengthMs
    throw invalidArgument('timeout', timeout, "from '1s' to '1d'")
  }
  // A deadline may have just passed, but one from 1970 is a duration given by mistake.
  const leftMs = Number(deadline) - clock.wallMs()
  if (Math.abs(leftMs) <= maxLengthMs) return leftMs
  throw invalidArgument('deadline', deadline, 'a Date or Unix milliseconds, within a day from now')
}

/** Marks the options of `open` as a binding's, such as BullMQ's, whose user cannot pass `serverless`. */
export const asBinding: unique symbol = Symbol('asBinding')
