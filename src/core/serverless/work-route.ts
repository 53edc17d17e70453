import type { Duration } from '../base/duration.ts'
import { digestOf } from '../block/digest.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import { checkFunction, invalidArgument } from '../contracts/errors.ts'
import { assertKnownOptions } from '../contracts/known-options.ts'
import type { World } from '../contracts/world.ts'
import { workLengthMs } from './serverless-options.ts'
import type { WorkReport } from './work-calls.ts'

/** Options for `althing.workRoute()`. */
export interface WorkRouteOptions {
  /** Callers must send `Authorization: Bearer SECRET`. At least 16 characters; `undefined` is refused. */
  readonly secret: string | undefined
  /** The time that each request may work. */
  readonly timeout: Duration
  /** The platform's `waitUntil`, or Next.js's `after`. The route then answers 202 at once. Default: after the work. */
  readonly waitUntil?: ((work: Promise<unknown>) => unknown) | undefined
}

const minSecretChars = 16

/** Creates the HTTP handler of `althing.workRoute()`. Throws `invalid-argument`. */
export function workRoute(
  world: World,
  work: (options: { readonly timeout: Duration }) => Promise<WorkReport>,
  options: WorkRouteOptions,
): (request: Request) => Promise<Response> {
  assertKnownOptions(options, ['secret', 'timeout', 'waitUntil'])
  const { secret, timeout, waitUntil } = options ?? {}
  if (typeof secret !== 'string' || secret.length < minSecretChars) {
    const given = typeof secret === 'string' ? `${secret.length} characters` : typeof secret
    throw invalidArgument('secret', given, `a string of at least ${minSecretChars} characters`)
  }
  if (timeout === undefined) throw invalidArgument('timeout', timeout, "a duration, such as '50s'")
  workLengthMs(world.clock, { timeout })
  if (waitUntil !== undefined) checkFunction('waitUntil', waitUntil)
  // Comparing digests takes a time that says nothing about the secret.
  const expected = digestOf(`Bearer ${secret}`)
  const headers = { 'cache-control': 'no-store' }
  return async (request) => {
    if (digestOf(request.headers.get('authorization') ?? '') !== expected)
      return new Response('Unauthorized', { status: 401, headers: { 'www-authenticate': 'Bearer' } })
    const working = work({ timeout }).catch((error: unknown) => {
      reportFailure(world, 'the work route failed; its next request tries again', error)
    })
    if (waitUntil !== undefined) {
      waitUntil(working)
      return new Response(null, { status: 202, headers })
    }
    const report = await working
    return report ? Response.json(report, { headers }) : new Response('Unavailable', { status: 503, headers })
  }
}
