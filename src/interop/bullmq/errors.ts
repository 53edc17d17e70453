import { type AlthingError, refusal } from '../../core/contracts/errors.ts'

/** Throw this to fail a job immediately, even if it has attempts left. */
export class UnrecoverableError extends Error {
  override readonly name = 'UnrecoverableError'

  constructor(message = 'bullmq:unrecoverable') {
    super(message)
  }
}

/** Throw this from a processor after `job.moveToDelayed()`, so that the worker neither completes nor fails the job. */
export class DelayedError extends Error {
  override readonly name = 'DelayedError'

  constructor(message = 'bullmq:movedToDelayed') {
    super(message)
  }
}

/** Throw this from a processor after `job.moveToWait()`, so that the worker neither completes nor fails the job. */
export class WaitingError extends Error {
  override readonly name = 'WaitingError'

  constructor(message = 'bullmq:movedToWait') {
    super(message)
  }
}

/**
 * Throw this from a processor after `job.moveToWaitingChildren()` returns true, so that the job waits for its
 * children.
 */
export class WaitingChildrenError extends Error {
  override readonly name = 'WaitingChildrenError'

  constructor(message = 'bullmq:movedToWaitingChildren') {
    super(message)
  }
}

/** Throw this from a processor after `queue.rateLimit()`. The job returns to the queue without using up an attempt. */
export class RateLimitError extends Error {
  override readonly name = 'RateLimitError'

  constructor(message = 'bullmq:rateLimitExceeded') {
    super(message)
  }
}

const coded = (code: number, message: string, Type: new (message: string) => Error = Error): Error =>
  Object.assign(new Type(message), { code })

/** Applications match these codes and messages, so they are part of BullMQ's interface. */
export const jobErrors = {
  missing: (id: string, call: string) => coded(-1, `Missing key for job ${id}. ${call}`),
  notHeld: (id: string, call: string) => coded(-2, `Missing lock for job ${id}. ${call}`),
  notIn: (state: string, id: string, call: string) =>
    coded(-3, `Job ${id} is not in the ${state} state. ${call}`),
  pendingChildren: (id: string, call: string) => coded(-4, `Job ${id} has pending dependencies. ${call}`),
  missingParent: (key: string, call: string) => coded(-5, `Missing key for parent job ${key}. ${call}`),
  heldByAnother: (id: string, call: string) =>
    coded(-6, `Lock mismatch for job ${id}. Cmd ${call} from active`),
  otherParent: (key: string) => coded(-7, `The parent job ${key} cannot be replaced. addJob`),
  scheduled: (id: string) =>
    coded(-8, `Job ${id} belongs to a job scheduler and cannot be removed directly. removeJob`),
  failedChild(id: string, call: string) {
    const message = `Cannot complete job ${id} because it has at least one failed child. ${call}`
    return coded(-9, message, UnrecoverableError)
  },
}

/** Returns an `invalid-argument` error with BullMQ's own message for the mistake. */
export function badOption(field: string, value: unknown, message: string): Error {
  return refusal('invalid-argument', message, { field, value })
}

/** Returns the error for a BullMQ feature that Althing lacks. Such a feature is refused, never silently ignored. */
export function lacking(what: string, instead?: string): AlthingError {
  const hint = instead === undefined ? '' : `; ${instead}`
  return refusal('invalid-argument', `althing/bullmq does not support ${what}${hint}`, { field: what })
}

/** Gives a class the BullMQ methods that Althing lacks. Each throws an error with its name. */
export function refuseMethods(type: { readonly prototype: object }, names: string): void {
  for (const name of names.split(' '))
    Object.defineProperty(type.prototype, name, {
      configurable: true,
      value(this: object) {
        throw lacking(`${this.constructor.name}.${name}()`)
      },
    })
}
