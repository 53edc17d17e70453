import { errorText } from '../../core/base/error-text.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { AlthingError, asAlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { AcquireOptions, Lock } from '../../blocks/locks/lock-types.ts'
import { leaseTtlMs } from '../../core/block/names.ts'
import type { Althing } from '../../blocks/althing.ts'
import { currentScope } from '../../core/block/call-scope.ts'
import { errorReply, type WebReply } from '../visit.ts'
import { outageLevel } from '../../core/contracts/background-failure.ts'

/** Lock options for a route. A request gets 409 after `waitTimeout`, which defaults to `'10s'`. */
export type LockRules = Pick<AcquireOptions, 'mode' | 'ttl' | 'waitTimeout'>

/** Options for a locked route. `Native` is the framework's request type. */
export interface RouteLockOptions<Native> extends LockRules {
  /** The instance returned by `open()`. */
  readonly althing: Pick<Althing, 'world' | 'locks'>
  /** The lock that a request needs, such as `orders/42`. */
  readonly name: string | ((request: Native) => string | Promise<string>)
}

export interface LockFailure {
  readonly status: number
  /** An error that is safe to show to clients. */
  readonly error: AlthingError
}

/** Throws `invalid-argument`. */
export function checkLockRules(name: unknown, { mode, ttl, waitTimeout }: LockRules): void {
  if (typeof name !== 'function' && (typeof name !== 'string' || name === ''))
    throw invalidArgument('name', name, 'a string, or a function that returns one')
  if (mode !== undefined && mode !== 'read' && mode !== 'write')
    throw invalidArgument('mode', mode, "'read' or 'write'")
  if (ttl !== undefined) leaseTtlMs('ttl', ttl)
  if (waitTimeout !== undefined) durationArgument('waitTimeout', waitTimeout)
}

/** Runs a handler under a lock, in any framework. The lock is held until the handler ends, even if the client left. */
export class RouteLock<Native> {
  readonly #options: RouteLockOptions<Native>

  /** Throws `invalid-argument` or `missing-guarantee`. */
  constructor(options: RouteLockOptions<Native>) {
    assertKnownOptions(options, ['althing', 'name', 'mode', 'ttl', 'waitTimeout'])
    const { althing, name } = options
    if (althing?.locks === undefined) throw invalidArgument('althing', althing, 'the result of `open()`')
    checkLockRules(name, options)
    this.#options = options
  }

  /** Rejects only with errors of the user's functions. */
  async run<T>(
    native: Native,
    handle: (lock: Lock) => T | Promise<T>,
  ): Promise<{ readonly value: T } | LockFailure> {
    const { althing, name: nameOf, waitTimeout = '10s', ...rules } = this.#options
    const name: unknown = typeof nameOf === 'string' ? nameOf : await nameOf(native)
    if (typeof name !== 'string') throw invalidArgument('the result of name', typeof name, 'a string')
    let state = 'waiting' as 'waiting' | 'handling' | 'handled'
    try {
      const options = { ...rules, waitTimeout, signal: currentScope()?.signal }
      return await althing.locks.with(name, options, async (lock) => {
        state = 'handling'
        const value = await handle(lock)
        state = 'handled'
        return { value }
      })
    } catch (error) {
      if (state === 'handling') throw error
      const failure = state === 'waiting' ? notAcquired(asAlthingError(error)) : lost()
      if (failure.status === 503)
        althing.world.logger.log(outageLevel(althing.world.logger, error), failure.error.message, {
          lock: name,
          error: errorText(error),
        })
      return failure
    }
  }
}

/** Maps a failed acquisition to a reply. The lock's own errors name its holder and servers, so clients get others. */
function notAcquired({ code, details }: AlthingError): LockFailure {
  if (code === 'invalid-argument')
    return { status: 400, error: refusal(code, 'the lock name for this request is invalid') }
  if (code === 'aborted')
    return { status: 504, error: refusal('timeout', 'the wait for a lock was cancelled') }
  if (code === 'overloaded' || details?.['waitTimeoutMs'] !== undefined)
    return { status: 409, error: refusal('timeout', 'another request holds the lock') }
  return { status: 503, error: refusal('unavailable', 'the lock cannot be acquired now') }
}

function lost(): LockFailure {
  const message = 'the lock was lost while the request was handled'
  return { status: 503, error: new AlthingError('lost', message, { outcome: 'unknown' }) }
}

export function lockReply({ status, error }: LockFailure): WebReply {
  const mayRetry = status === 409 || error.code === 'unavailable'
  return errorReply(status, error, mayRetry ? { 'retry-after': '1' } : {})
}
